"""Defines the JSON models of notices and protections, for the REST API and for `--json`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from pydantic import Field

from rackstream.chain.views import Block
from rackstream.features.notices.notice import Notice
from rackstream.features.notices.protections import Standing, Topic
from rackstream.schemas import AnswerBlock, Model, Row


class ListedNotice(Row):
    id: str = Field(description="Stays the same for as long as the notice applies.")
    kind: str = Field(description="Such as `late-loan`. Later releases can add kinds.")
    subkind: str = Field(description="`kind`, or a special case of it: `unchecked-income`.")
    weight: Literal["info", "warning", "alert"]
    cluster_id: int | None = Field(description="Null if it concerns the wallet in all clusters.")
    title: str
    text: str
    deadline: int | None
    action: str
    path: str = Field(description="The page for the action, on this server.")
    command: str


class NoticesAnswer(Model):
    block: AnswerBlock
    notices: list[ListedNotice] = Field(description="The most severe first, then by deadline.")


class ListedProtection(Row):
    topic: Topic
    standing: Standing = Field(description="Unless it is `protected`, show it as a risk.")
    title: str
    text: str


class ProtectionsAnswer(Model):
    block: AnswerBlock
    protections: list[ListedProtection] = Field(description="The missing ones first.")


def listed_notices(notices: Iterable[Notice]) -> list[ListedNotice]:
    return [
        ListedNotice.from_record(
            notice,
            notice.action,
            kind=notice.code,
            weight=notice.severity.name.lower(),
            action=notice.action.label,
        )
        for notice in notices
    ]


def notices_answer(block: Block, notices: Iterable[Notice]) -> NoticesAnswer:
    return NoticesAnswer(block=block, notices=listed_notices(notices))
