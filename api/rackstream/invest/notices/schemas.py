"""Defines the JSON models of notices and protections, for the REST API and for `--json`."""

from collections.abc import Iterable
from typing import Literal

from pydantic import Field

from rackstream.base.schemas import AnswerBlock, Model, Row
from rackstream.chain.views import Block
from rackstream.invest.notices.notice import Notice
from rackstream.invest.notices.protections import Standing, Topic


class ListedNotice(Row):
    id: str = Field(
        description="The notice's id. It stays the same for as long as the notice applies."
    )
    kind: str = Field(
        description="The kind of notice, such as `late-loan`. Later releases can add kinds."
    )
    subkind: str = Field(description="The same as `kind`.", json_schema_extra={"deprecated": True})
    weight: Literal["info", "warning", "alert"] = Field(description="The notice's severity.")
    cluster_id: int | None = Field(
        description="The cluster that the notice is about. Null if it concerns the wallet in all"
        " clusters."
    )
    title: str
    text: str
    deadline: int | None = Field(
        description="The deadline for acting, in Unix seconds. Null if there is none."
    )
    action: str = Field(description="The label for a button or link that opens `path`.")
    path: str = Field(
        description="The path of the page on this server where the user can act on the notice."
    )
    command: str = Field(description="The command line with which the user can act on the notice.")


class NoticesAnswer(Model):
    block: AnswerBlock
    notices: list[ListedNotice] = Field(
        description="The notices, the most severe first, then by deadline. Lasting trouble that"
        " holders can remedy is the first of its severity."
    )


class ListedProtection(Row):
    topic: Topic
    standing: Standing = Field(
        description="Whether this protection is in place. Treat any value other than `protected`"
        " as a risk."
    )
    title: str
    text: str


class ProtectionsAnswer(Model):
    block: AnswerBlock
    protections: list[ListedProtection] = Field(
        description="The cluster's investor protections, the missing ones first."
    )


def listed_notices(notices: Iterable[Notice]) -> list[ListedNotice]:
    return [
        ListedNotice.from_record(
            notice,
            notice.action,
            kind=notice.code,
            subkind=notice.code,
            weight=notice.severity.name.lower(),
            action=notice.action.label,
        )
        for notice in notices
    ]


def notices_answer(block: Block, notices: Iterable[Notice]) -> NoticesAnswer:
    return NoticesAnswer(block=block, notices=listed_notices(notices))
