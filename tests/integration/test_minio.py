#!/usr/bin/env python3
"""Buckets in a real MinIO, and the manual's queries in a real DuckDB."""

from bucket_tool import check_contract, expect_said, run
from minio_server import Minio
from weir_test import main, slow_test


@slow_test
def minio_keeps_the_contract_and_its_refusals_are_understood(folder):
    minio = Minio(folder)
    check_contract(folder, minio.url("p q&é"), minio.env())
    for name, value, phrase in (
        ("AWS_ACCESS_KEY_ID", "hunter2", "check AWS_ACCESS_KEY_ID"),
        ("AWS_SECRET_ACCESS_KEY", "hunter2", "check AWS_SECRET_ACCESS_KEY"),
        ("AWS_SESSION_TOKEN", "hunter2", "check AWS_SESSION_TOKEN"),
        ("AWS_REGION", "us-west-2", "set AWS_REGION=eu-west-1"),
    ):
        for step in (("get", "a"), ("delete", "a"), ("list", "", "", "0")):
            expect_said(run(minio.url(), *step, env=minio.env(**{name: value}), status=1), phrase)
    for step in (("get", "a"), ("delete", "a"), ("list", "", "", "0")):
        expect_said(run("s3://other", *step, env=minio.env(), status=5), "does not exist")


if __name__ == "__main__":
    main()
