"""An archive in an S3 bucket. boto3 finds the endpoint and the credentials, as the AWS command line does."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import md5
from typing import Final

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from slimjobs.core.audit.archive.errors import ArchiveMismatch, ArchiveUnavailable, NeedsRestore

CONFLICT_ATTEMPTS: Final = 3
"""S3 responds with 409 if another request changes the same key meanwhile, and asks for a retry."""


class S3Store:
    """See `ArchiveStore`. Files are created with `If-None-Match: *`."""

    def __init__(self, location: str, max_file_bytes: int) -> None:
        self._max_file_bytes = max_file_bytes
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

    # S3 keys are not paths: a folder may have an empty name, or the same name as a file. Such a folder is listed with
    # its slash, so that it is noticed.
    def names(self, folder: str) -> list[str]:
        prefix, files, folders = self._prefix + (folder and f"{folder}/"), set(), set()
        with self._errors("read"):
            pages = self._client.get_paginator("list_objects_v2")
            for page in pages.paginate(Bucket=self._bucket, Prefix=prefix, Delimiter="/"):
                files |= {each["Key"].removeprefix(prefix) for each in page.get("Contents", ())}
                folders |= {each["Prefix"].removeprefix(prefix)[:-1] for each in page.get("CommonPrefixes", ())}
        return sorted(files - {""} | {name if name and name not in files else f"{name}/" for name in folders})

    def read(self, name: str) -> bytes | None:
        with self._errors(f"read {name} of"):
            try:
                response = self._client.get_object(Bucket=self._bucket, Key=self._prefix + name)
            except self._client.exceptions.NoSuchKey:
                return None
            except self._client.exceptions.InvalidObjectState:
                advice = "restore it, for example with 'aws s3api restore-object', and try again"
                raise NeedsRestore(f"{self.location}/{name} is in cold storage; {advice}") from None
            body, limit = response["Body"], self._max_file_bytes
            try:  # only a read without a size checks that the body is complete
                return bytes(body.read(None if response["ContentLength"] <= limit else limit))
            finally:
                body.close()

    # Some servers ignore the condition, and two archivers would overwrite each other. So the first file is sent once
    # more, with the content that it has on the server.
    def create(self, name: str, content: bytes) -> bool:
        if self._refuses_overwrites:
            return self._put(name, content)
        existing = self.read(name)
        is_new = existing is None and self._put(name, content)
        if (is_new or existing is not None) and self._put(name, content if existing is None else existing):
            raise ArchiveMismatch(f"the server of {self.location} ignores If-None-Match, so it could overwrite files")
        self._refuses_overwrites = True
        return is_new

    def _put(self, name: str, content: bytes, attempts: int = CONFLICT_ATTEMPTS) -> bool:
        with self._errors("write to"):
            try:
                self._client.put_object(
                    Bucket=self._bucket,
                    Key=self._prefix + name,
                    Body=content,
                    IfNoneMatch="*",
                    **self._checksum(content),
                )
            except ClientError as error:
                status = error.response["ResponseMetadata"]["HTTPStatusCode"]
                if status == 409 and attempts > 1:
                    return self._put(name, content, attempts - 1)
                if status != 412:
                    raise
                return False
        return True

    def _checksum(self, content: bytes) -> dict[str, str]:
        """Object Lock needs a checksum. boto3 adds its own, unless that is turned off for a server that refuses it."""
        if self._client.meta.config.request_checksum_calculation != "when_required":
            return {}
        return {"ContentMD5": b64encode(md5(content, usedforsecurity=False).digest()).decode()}

    @contextmanager
    def _errors(self, action: str) -> Iterator[None]:
        try:
            yield
        except (BotoCoreError, ClientError) as error:
            raise ArchiveUnavailable(f"cannot {action} the archive {self.location}: {error}") from None
