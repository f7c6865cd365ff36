#!/usr/bin/env python3
"""Prints worker/data/images/testdata/pillow.json: small image files, and their pixels as Pillow shows them."""

import base64
import io
import json
from typing import Any

from PIL import Image, ImageOps

ORIENTATION = 274
FORMATS: dict[str, dict[str, Any]] = {
    "jpg": {"format": "JPEG", "quality": 100, "subsampling": 0, "optimize": True},
    "png": {"format": "PNG"},
    "webp": {"format": "WEBP", "lossless": True},
    "tif": {"format": "TIFF"},
}


def case(name: str, image: Image.Image, **options: Any) -> dict[str, object]:
    file = io.BytesIO()
    image.save(file, **options)
    shown = ImageOps.exif_transpose(Image.open(file)).convert("RGB")
    pixels = [value for channel in shown.split() for value in channel.tobytes()]
    return {"name": name, "file": base64.b64encode(file.getvalue()).decode(), "width": shown.width, "height": shown.height, "pixels": pixels}


colours = Image.frombytes("RGB", (3, 2), bytes(40 * pixel + 15 * channel for pixel in range(6) for channel in range(3)))
cases = [case("plain.bmp", colours, format="BMP"), case("lzw.TIFF", colours, format="TIFF", compression="tiff_lzw")]
for suffix, options in FORMATS.items():
    for orientation in range(1, 9):
        exif = Image.Exif()
        exif.endian = "<>"[orientation % 2] if suffix != "tif" else None
        exif[271], exif[ORIENTATION] = "camera", orientation
        cases.append(case(f"{orientation}.{suffix}", colours, exif=exif, **options))
cases.append(case("lossy.webp", Image.new("RGB", (2, 2), (250, 20, 5)), format="WEBP", quality=100))
print("[\n" + ",\n".join(json.dumps(c, separators=(",", ":")) for c in cases) + "\n]")
