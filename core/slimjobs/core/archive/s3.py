"""An archive in an S3 bucket. boto3 finds the endpoint and the credentials, as the AWS command line does."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from slimjobs.core.archive.errors import ArchiveMismatch, ArchiveUnavailable
from slimjobs.core.archive.stores import MAX_FILE_BYTES

CONFLICT_ATTEMPTS: Final = 3
"""S3 responds with 409 if another request changes the same key meanwhile, and asks for a retry."""


class S3Store:
    """See `ArchiveStore`. Files are created with `If-None-Match: *`."""

    def __init__(self, location: str) -> None:
        self.location = location.rstrip("/")
        self._bucket, _, prefix = location.removeprefix("s3://").partition("/")
        self._prefix = f"{prefix.strip('/')}/".lstrip("/")
        self._refuses_overwrites = False
        if not self._bucket:
            raise ArchiveMismatch(f"'{location}' names no bucket; use s3://BUCKET/PREFIX")
        try:
            config = Config(connect_timeout=10, retries={"mode": "standard"})
            self._client = boto3.session.Session().client("s3", config=config)
        except (BotoCoreError, ValueError) as error:
            raise ArchiveMismatch(f"the settings for S3 are not valid: {error}") from None

    def names(self, folder: str) -> list[str]:
        prefix, found = self._prefix + (folder and f"{folder}/"), set()
        with self._errors("read"):
            pages = self._client.get_paginator("list_objects_v2")
            for page in pages.paginate(Bucket=self._bucket, Prefix=prefix, Delimiter="/"):
                found |= {each["Key"] for each in page.get("Contents", ())}
                found |= {each["Prefix"] for each in page.get("CommonPrefixes", ())}
        return sorted({key.removeprefix(prefix).removesuffix("/") for key in found} - {""})

    def read(self, name: str) -> bytes | None:
        with self._errors("read"):
            try:
                response = self._client.get_object(Bucket=self._bucket, Key=self._prefix + name)
            except self._client.exceptions.NoSuchKey:
                return None
            body = response["Body"]
            try:  # only a read without a size checks that the body is complete
                return bytes(body.read(None if response["ContentLength"] <= MAX_FILE_BYTES else MAX_FILE_BYTES))
            finally:
                body.close()

    # Some servers ignore the condition. Two archivers would then overwrite each other, so the first file is sent twice.
    def create(self, name: str, content: bytes) -> bool:
        is_new = self._put(name, content)
        if is_new and not self._refuses_overwrites and self._put(name, content):
            raise ArchiveMismatch(f"the server of {self.location} ignores If-None-Match, so it could overwrite files")
        self._refuses_overwrites = True
        return is_new

    def _put(self, name: str, content: bytes, attempts: int = CONFLICT_ATTEMPTS) -> bool:
        with self._errors("write to"):
            try:
                self._client.put_object(Bucket=self._bucket, Key=self._prefix + name, Body=content, IfNoneMatch="*")
            except ClientError as error:
                status = error.response["ResponseMetadata"]["HTTPStatusCode"]
                if status == 409 and attempts > 1:
                    return self._put(name, content, attempts - 1)
                if status != 412:
                    raise
                return False
        return True

    @contextmanager
    def _errors(self, action: str) -> Iterator[None]:
        try:
            yield
        except (BotoCoreError, ClientError) as error:
            raise ArchiveUnavailable(f"cannot {action} the archive {self.location}: {error}") from None
