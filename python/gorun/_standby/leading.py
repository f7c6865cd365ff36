"""Find the libraries that a script imports before it does anything else, without running any of its code."""

from __future__ import annotations

import ast
import contextlib
import glob
import importlib.util
import os
import pathlib
import re
import sys
from importlib.machinery import ModuleSpec, PathFinder

_STANDARD = os.path.dirname(os.__file__)
_SETS_VARIABLES = re.compile(rb"environ\[[^\]]*\]\s*\+?=[^=]|environ\.(setdefault|update|pop)|putenv|load_dotenv")


class _Stop(Exception):
    """The script's next statement could change how a library is imported."""


class LeadingImports:
    """The imports of installed libraries with which a script begins, including those of its own modules.

    ``sys.path`` must be the script's. Give either the script's path or the name of the module that ``-m`` runs.
    """

    def __init__(self, *, path: str = "", module: str = "") -> None:
        self.imports: list[tuple[str, list[str]]] = []  # each module, with the names that are imported from it
        self.only_standard = True  # whether all of them are in the standard library
        self._sources: dict[str, bytes] = {}  # by path
        self._own = module.partition(".")[0]  # the script's code, even if it is installed
        with contextlib.suppress(_Stop):
            if path:
                self._read(path, "")
            else:
                self._import(module, ["__main__"])

    def changed(self) -> bool:
        """Report whether a file has been edited or removed since it was read."""
        try:
            return any(pathlib.Path(path).read_bytes() != source for path, source in self._sources.items())
        except OSError:
            return True

    def sets_variables(self) -> bool:
        """Report whether the files that were read appear to set an environment variable anywhere."""
        return any(map(_SETS_VARIABLES.search, self._sources.values()))

    def _read(self, path: str, package: str) -> None:
        if path in self._sources:
            return
        self._sources[path] = pathlib.Path(path).read_bytes()
        for statement in ast.parse(self._sources[path]).body:
            if isinstance(statement, ast.Import):
                for alias in statement.names:
                    self._import(alias.name, [])
            elif isinstance(statement, ast.ImportFrom):
                module = importlib.util.resolve_name("." * statement.level + (statement.module or ""), package)
                self._import(module, [alias.name for alias in statement.names])
            elif _has_effects(statement):
                raise _Stop

    def _import(self, module: str, names: list[str]) -> None:
        name, *parts = module.split(".")
        spec = importlib.util.find_spec(name)
        if spec and name != self._own and _is_installed(spec):
            self.imports.append((module, names))
            self.only_standard &= _is_standard(spec)
            return
        within = self._enter(name, spec)
        for part in parts:
            name += "." + part
            within = self._enter(name, PathFinder.find_spec(part, within))
        for part in names:
            if spec := PathFinder.find_spec(part, within):
                self._enter(f"{name}.{part}", spec)

    def _enter(self, name: str, spec: ModuleSpec | None) -> list[str]:
        """Read one of the script's own modules, and return the directories of its submodules."""
        if not spec or spec.origin and not spec.origin.endswith(".py"):
            raise _Stop
        within = list(spec.submodule_search_locations or ())
        if spec.origin:
            self._read(spec.origin, name if within else name.rpartition(".")[0])
        return within


def _has_effects(node: ast.AST) -> bool:
    """Report whether running a statement could do more than define names."""
    if isinstance(node, (ast.Call, ast.Import, ast.ImportFrom, ast.Raise, ast.Assert, ast.With, ast.AugAssign)) or getattr(node, "decorator_list", None):
        return True
    if isinstance(node, (ast.Attribute, ast.Subscript)) and not isinstance(node.ctx, ast.Load):
        return True
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)):
        return _has_effects(node.args)
    return any(map(_has_effects, ast.iter_child_nodes(node)))


def _roots(spec: ModuleSpec) -> list[str]:
    """Return the entries of ``sys.path`` that hold a top-level module."""
    places = spec.submodule_search_locations or ([spec.origin] if spec.has_location and spec.origin else [])
    return [os.path.dirname(place) for place in places]


def _is_standard(spec: ModuleSpec) -> bool:
    return all(root == _STANDARD or os.path.basename(root) == "lib-dynload" for root in _roots(spec))


def _is_installed(spec: ModuleSpec) -> bool:
    """Report whether a top-level module is a library. An editable installation counts as the script's own code."""

    def has_libraries(root: str) -> bool:
        return root != sys.path[0] and (root.endswith(("/site-packages", "/dist-packages")) or any(glob.iglob(glob.escape(root) + "/*.dist-info")))

    return spec.name == "gorun" or _is_standard(spec) or all(map(has_libraries, _roots(spec)))
