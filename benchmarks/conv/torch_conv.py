"""Measures torch's convolutions as main.go measures ours: the same shapes, the same lines."""

import argparse
import time

import torch

LAYERS = [
    ("lenet", 1, 20, 28, 5, 1, 0),
    ("lenet", 20, 50, 12, 5, 1, 0),
    ("resnet18", 3, 64, 32, 3, 1, 1),
    ("resnet18", 64, 64, 32, 3, 1, 1),
    ("resnet18", 64, 128, 32, 3, 2, 1),
    ("resnet18", 64, 128, 32, 1, 2, 0),
    ("resnet18", 128, 128, 16, 3, 1, 1),
    ("resnet18", 128, 256, 16, 3, 2, 1),
    ("resnet18", 128, 256, 16, 1, 2, 0),
    ("resnet18", 256, 256, 8, 3, 1, 1),
    ("resnet18", 256, 512, 8, 3, 2, 1),
    ("resnet18", 256, 512, 8, 1, 2, 0),
    ("resnet18", 512, 512, 4, 3, 1, 1),
]


def shortest(span, f):
    f()
    least, calls, begun = float("inf"), 0, time.perf_counter()
    while calls < 3 or time.perf_counter() - begun < span:
        start = time.thread_time()
        f()
        least = min(least, time.thread_time() - start)
        calls += 1
    return least


def main():
    flags = argparse.ArgumentParser()
    flags.add_argument("--batch", type=int, default=64)
    flags.add_argument("--t", type=float, default=0.2, help="seconds for each of a shape's three")
    args = flags.parse_args()
    torch.set_num_threads(1)
    print("engine,model,in,out,size,kernel,stride,batch,pass,ms,gflops")
    for model, cin, cout, size, k, stride, padding in LAYERS:
        x, w = torch.randn(args.batch, cin, size, size), torch.randn(cout, cin, k, k)
        with torch.no_grad():
            out = torch.nn.functional.conv2d(x, w, None, stride, padding)
            g = torch.randn_like(out)

            def backward(mask):
                return torch.ops.aten.convolution_backward(g, x, w, None, [stride] * 2, [padding] * 2, [1, 1], False, [0, 0], 1, mask)

            flops = 2.0 * out.numel() * cin * k * k
            for name, f in [
                ("forward", lambda: torch.nn.functional.conv2d(x, w, None, stride, padding)),
                ("input", lambda: backward([True, False, False])),
                ("filter", lambda: backward([False, True, False])),
            ]:
                took = shortest(args.t, f)
                print(
                    f"torch,{model},{cin},{cout},{size},{k},{stride},{args.batch},{name},{took * 1e3:.3f},{flops / took / 1e9:.1f}",
                    flush=True,
                )


if __name__ == "__main__":
    main()
