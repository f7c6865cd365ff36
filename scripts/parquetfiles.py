#!/usr/bin/env python3
"""parquetfiles.py FOLDER: writes the small Parquet files in worker/data/parquet/testdata.

They are written by pyarrow, so that gorun's reader is tested against another library than the one that it
uses. Needs pip install pyarrow numpy."""

from __future__ import annotations

import datetime
import decimal
import pathlib
import sys
from typing import Any

import numpy as np
import pyarrow as pa
from pyarrow import parquet


def write(name: str, columns: dict[str, pa.Array], store_schema: bool = False, **options: Any) -> None:
    parquet.write_table(pa.table(columns), pathlib.Path(sys.argv[1]) / f"{name}.parquet", store_schema=store_schema, **options)


def main() -> None:
    mixed = {
        "id": pa.array([30, 10, -20, 40, 0], pa.int32()),
        "float_col": pa.array([0.5, -2.25, 0.5, 1e6, 3], pa.float32()),
        "string_col": pa.array([b"1", b"1", b"0", b"1", b"0"]),
        "flag": pa.array([True, False, False, True, True]),
    }
    write("plain", mixed, version="1.0", compression="none", use_dictionary=False)
    write("dictionary.snappy", mixed, version="1.0", compression="snappy")
    write("pages_v2.zstd", mixed, data_page_version="2.0", compression="zstd", row_group_size=2)
    prices = [decimal.Decimal(text) for text in ("1.00", "12.50", "99.25")]
    write("decimal_int32", {"value": pa.array(prices, pa.decimal128(4, 2))}, store_decimal_as_integer=True)
    write("decimal_bytes", {"value": pa.array([-price for price in prices], pa.decimal128(20, 2))})
    write("float16", {"x": pa.array(np.array([0.5, np.nan, -1024, 7], np.float16), mask=np.array([False, False, False, True]))})
    write("only_nulls_v2.snappy", {"value": pa.array([None, None], pa.float32())}, data_page_version="2.0", compression="snappy", use_dictionary=False)
    write("nested", {"id": pa.array([7, 8, 9], pa.int32()), "orders": pa.array([[{"item": 1}, {"item": 2}], None, []])})
    times = [datetime.datetime(2001, 9, 9, 1, 46, 40), None, datetime.datetime(1969, 12, 31), datetime.datetime(3000, 1, 1)]
    write("int96", {"time": pa.array(times, pa.timestamp("us"))}, use_deprecated_int96_timestamps=True)
    write("empty_list", {"list": pa.array([[]], pa.list_(pa.null()))})
    only_in_schema = {
        "store": pa.array([17]).dictionary_encode(),
        "wait": pa.array([90_500_000_000], pa.duration("ns")),
        "trip": pa.array([{"took": 60}], pa.struct({"took": pa.duration("s")})),
        "at": pa.array([3600], pa.timestamp("s", "+05:30")),
    }
    write("arrow", only_in_schema, store_schema=True)


main()
