package learncmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
)

// foreignFlagNames maps each flag of gorun learn to its names in XGBoost, LightGBM and scikit-learn.
var foreignFlagNames = map[string][]string{
	"rate":           {"learning-rate", "eta", "lr", "shrinkage-rate"},
	"depth":          {"max-depth"},
	"trees":          {"n-estimators", "num-boost-round", "num-round", "num-iterations", "num-trees", "rounds", "iterations", "max-iter"},
	"leaves":         {"num-leaves", "max-leaves", "max-leaf-nodes"},
	"bins":           {"max-bin", "max-bins"},
	"patience":       {"early-stopping", "early-stopping-round", "early-stopping-rounds", "n-iter-no-change"},
	"l1":             {"reg-alpha", "lambda-l1"},
	"l2":             {"reg-lambda", "lambda", "lambda-l2", "l2-regularization"},
	"least-weight":   {"min-child-weight", "min-sum-hessian-in-leaf"},
	"least-rows":     {"min-child-samples", "min-data-in-leaf", "min-samples-leaf"},
	"least-gain":     {"gamma", "min-split-gain", "min-split-loss", "min-gain-to-split"},
	"sample-rows":    {"subsample", "bagging-fraction"},
	"sample-columns": {"colsample-bytree", "feature-fraction"},
	"increasing":     {"monotone-constraints", "monotonic-cst"},
	"quantile":       {"quantile-alpha"},
	"objective":      {"loss"},
	"class-weights":  {"class-weight", "scale-pos-weight", "is-unbalance"},
	"cross-validate": {"cv", "folds", "nfold", "kfold", "n-splits"},
	"validate":       {"valid", "eval-set", "test-size", "validation-fraction"},
	"categories":     {"categorical-feature", "categorical-features", "cat-features"},
	"target":         {"label", "label-column"},
	"weight":         {"sample-weight", "weight-column"},
	"seed":           {"random-state", "random-seed"},
	"iterations":     {"max-iter"},
	"tolerance":      {"tol"},
	"k":              {"n-clusters", "clusters", "n-neighbors"},
	"components":     {"n-components"},
	"starts":         {"n-init"},
	"threads":        {"n-jobs", "nthread", "num-threads"},
}

// refusedLearnFlag converts a flag parsing error of gorun learn to a usage error. For an XGBoost, LightGBM or
// scikit-learn parameter name, it suggests the equivalent flag.
func refusedLearnFlag(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return cmdline.FlagError(cmd, err)
	}
	typed := unknown.GetSpecifiedName()
	name := strings.ReplaceAll(typed, "_", "-")
	if slices.Contains([]string{"metric", "eval-metric", "scoring"}, name) {
		return launcher.Usage(fmt.Sprintf(
			"unknown flag: --%s: omit it: all applicable metrics are reported, including AUC and log loss for classifiers", typed))
	}
	for own, others := range foreignFlagNames { // at most one flag of a kind matches, so the order is irrelevant
		if slices.Contains(others, name) && cmd.Flags().Lookup(own) != nil {
			return launcher.Usage(fmt.Sprintf("unknown flag: --%s; did you mean --%s?", typed, own))
		}
	}
	return cmdline.FlagError(cmd, err)
}
