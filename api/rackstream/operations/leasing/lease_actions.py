"""The actions of `rackstream run lease`: each checks, shows, asks and sends.

Keyword parameters are the command's options of the same names.
"""

from __future__ import annotations

import hashlib
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property
from io import BufferedReader
from pathlib import Path
from typing import Final

import click
from ape.api import AccountAPI

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.leases.ssh_key import MAX_KEY_BYTES, SshKey, parse_ssh_key
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.errors import Malformed
from rackstream.features.clusters import gpu_manifests
from rackstream.features.leases.contract import LeaseOffer
from rackstream.formatting import SECONDS_A_DAY, utc
from rackstream.operations.command_line import confirm, signer
from rackstream.operations.leasing import lease_wording as wording
from rackstream.operations.leasing.lease_desk import LeaseDesk
from rackstream.operations.leasing.lease_refusals import (
    LeaseRefused,
    hour_text,
    require_cluster_rentable,
)
from rackstream.operations.leasing.placing import checked_gpus
from rackstream.types import BPS, EPOCH_SECONDS, UINT32_MAX, ZERO_DIGEST, Address, ClusterId, Epoch

_MAX_OFFER_SECONDS: Final = 30 * SECONDS_A_DAY
_MILLIONTHS_A_BPS: Final = 10_000


class LeaseActions:
    """`alias` names the account that signs. With `yes`, nothing is asked."""

    def __init__(self, desk: LeaseDesk, alias: str | None, yes: bool) -> None:
        self._desk = desk
        self._alias = alias
        self._yes = yes

    @cached_property
    def _account(self) -> AccountAPI:
        return signer(self._alias)

    def list(self, *, cluster: int | None = None, lessee: str | None = None) -> None:
        desk = self._desk
        book, now = desk.book(), desk.now()
        offers = [
            one
            for one in book.open_offers(now)
            if cluster in (None, one.offer.cluster_id)
            and (lessee is None or one.offer.taker in (ZERO_ADDRESS, lessee))
        ]
        for posted in offers:
            _echo(wording.offer_lines(posted, now))
            try:
                require_cluster_rentable(desk.system, posted.offer, now)
            except LeaseRefused as refusal:
                click.echo(f"  on hold    {refusal.message}")
        if not offers:
            click.echo("no GPUs are on offer")
        for lease in book.leases.values() if lessee else book.unsettled():
            if cluster in (None, lease.cluster_id) and lessee in (None, lease.holder):
                _echo(wording.summary_lines(book, lease, epoch_at(now)))

    def show(self, lease_id: int) -> None:
        book = self._desk.book()
        _echo(wording.detail_lines(book, book.lease(lease_id), epoch_at(self._desk.now())))

    def post(
        self,
        *,
        cluster: int,
        gpus: int,
        price: int,
        hours: int,
        start: int | None = None,
        min_hours: int = 1,
        end_fee: int = 0,
        lessee: str = ZERO_ADDRESS,
        terms: Path | None = None,
        expires: int | None = None,
        again: bool = False,
    ) -> None:
        desk = self._desk
        book, now = desk.book(), desk.now()
        if not 0 < price <= UINT32_MAX:
            raise Malformed("--price", wording.amount(price), "more than 0 and at most $4,294")
        end_fee_bps, finer = divmod(end_fee, _MILLIONTHS_A_BPS)
        if finer or end_fee_bps > BPS:
            raise click.UsageError("--end-fee is 0 to 100 percent, with two decimals at most")
        if expires is not None and not now < expires <= now + _MAX_OFFER_SECONDS:
            raise Malformed("--expires", utc(expires), f"a time within 30 days after {utc(now)}")
        first = desk.next_epoch() if start is None else _epoch_of(start)
        offer = LeaseOffer(
            maker=Address(str(self._account.address)),
            taker=Address(lessee),
            cluster_id=ClusterId(cluster),
            gpus=gpus,
            price_usd6_per_gpu_hour=price,
            from_epoch=first,
            until_epoch=Epoch(first + hours),
            min_hours=min_hours,
            end_fee_bps=end_fee_bps,
            terms_hash=ZERO_DIGEST if terms is None else _sha256(terms),
            expires_at=expires or now + SECONDS_A_DAY,
            salt=len(book.offers),
        )
        desk.check("post", self._account, tuple(offer))
        for other in () if again else book.open_offers(now):
            if other.offer._replace(expires_at=offer.expires_at, salt=offer.salt) == offer:
                raise LeaseRefused(
                    f"offer {wording.short_id(other)} has the same terms; --again posts another"
                )
        _echo([f"{wording.gpu_count(gpus)} of cluster {cluster}", *wording.terms_lines(offer)])
        gpu_count = desk.spec(cluster, first).gpu_count
        promised = book.most_promised_gpus(offer.cluster_id, first, offer.until_epoch, now)
        if promised + gpus > gpu_count:
            click.echo(
                f"warning: up to {promised:,} of the cluster's {gpu_count:,} GPUs are already"
                " leased or on offer in these hours"
            )
        confirm("Post this offer?", self._yes)
        click.echo(f"posted offer {wording.short_id(desk.post(offer, self._account))}")

    def cancel(self, offer_id: str) -> None:
        posted = self._desk.offer(offer_id)
        self._desk.cancel(posted, self._account)
        click.echo(f"cancelled offer {wording.short_id(posted)}; its leases go on")

    def rent(
        self,
        offer_id: str,
        *,
        gpus: int,
        hours: int,
        start: int | None = None,
        terms: Path | None = None,
        ssh_key: Path | None = None,
        again: bool = False,
    ) -> None:
        desk, lessee = self._desk, self._account
        key = None if ssh_key is None else read_ssh_key(ssh_key)
        posted = desk.offer(offer_id)
        if terms is not None and _sha256(terms) != posted.offer.terms_hash:
            raise LeaseRefused(f"{terms} is not the document that the offer names")
        for other in () if again else desk.book().unsettled():
            if (other.offer_id, other.holder) == (posted.offer_id, lessee.address):
                raise LeaseRefused(
                    f"you already hold lease {other.lease_id} of this offer; --again rents another"
                )
        first = posted.first_epoch(desk.now()) if start is None else _epoch_of(start)
        price = desk.price_usd6(posted, gpus, first, first + hours, str(lessee.address))
        _echo(wording.offer_lines(posted, desk.now()))
        rented = f"{wording.gpu_count(gpus)} from {wording.period(first, first + hours)}"
        confirm(f"Pay {wording.amount(price)} for {rented}?", self._yes)
        lease = desk.rent(posted, gpus, first, first + hours, lessee)
        click.echo(f"paid {wording.amount(price)} for lease {lease.lease_id}")
        if key is not None:
            desk.set_key(lease.lease_id, key, lessee)
        self.show(lease.lease_id)

    def key(self, lease_id: int, *, ssh_key: Path | None = None, revoke: bool = False) -> None:
        if (ssh_key is not None) == revoke:
            raise click.UsageError("--key needs either --ssh-key or --revoke")
        key = None if ssh_key is None else read_ssh_key(ssh_key)
        self._desk.set_key(lease_id, key, self._account)
        click.echo(f"lease {lease_id} admits {'no key' if key is None else key.fingerprint}")

    def place(
        self,
        lease_id: int,
        *,
        uuids: str,
        host: str | None = None,
        manifest: Path | None = None,
        reporter: Sequence[str] = (),
    ) -> None:
        desk = self._desk
        book = desk.book()
        lease = book.lease(lease_id)
        if host is None and not lease.placements:
            raise click.UsageError("a lease's first --place needs --host")
        host = lease.placements[-1].host if host is None else host
        desk.check("place", self._account, lease_id, [], host.encode())
        first = max(desk.next_epoch(), lease.from_epoch)
        gpu_ids = checked_gpus(
            uuids.replace(",", " ").split(),
            lease,
            first,
            self._registered(lease, first, manifest, reporter),
            book.of_cluster(lease.cluster_id),
        )
        if lacking := lease.gpus - len(gpu_ids):
            refund = wording.amount(lacking * lease.price_usd6_per_gpu_hour)
            click.echo(f"{wording.gpu_count(lacking)} too few: {refund} an hour will be refunded")
            confirm("Place the lease anyway?", self._yes)
        desk.place(lease_id, gpu_ids, host, self._account)
        self.show(lease_id)

    def _registered(
        self, lease: GpuLease, epoch: Epoch, manifest: Path | None, reporters: Sequence[str]
    ) -> GpuSet:
        if manifest is not None:
            gpus = gpu_manifests.read(manifest, lease.cluster_id)
        elif reporters:
            gpus = gpu_manifests.download(reporters[0], lease.cluster_id, epoch)
        else:
            raise click.UsageError("--place needs --manifest or --reporter to check the GPUs")
        if gpus.root != self._desk.spec(lease.cluster_id, epoch).gpu_set_root:
            raise LeaseRefused(
                f"cluster {lease.cluster_id} has another GPU manifest at {hour_text(epoch)}"
            )
        return gpus

    def transfer(self, lease_id: int, *, to: str) -> None:
        desk, holder = self._desk, self._account
        desk.check("safeTransferFrom", holder, holder.address, to, lease_id)
        held = wording.amount(desk.book().lease(lease_id).held_usd6)
        confirm(f"Give {to} lease {lease_id}, with {held} of prepaid rent?", self._yes)
        desk.transfer(lease_id, to, holder)
        self.show(lease_id)

    def settle(self, lease_id: int, *, reporter: Sequence[str] = (), overdue: bool = False) -> None:
        desk, account = self._desk, self._account
        if bool(reporter) == overdue:
            raise click.UsageError("--settle needs either --reporter for each one, or --overdue")
        if overdue:
            desk.check("settleOverdue", account, lease_id)
            confirm("Count the overdue hours as delivered, without any refund?", self._yes)
            settlements = [desk.settle_overdue(lease_id, account)]
        else:
            settlements = desk.settle(lease_id, reporter, account)
        _echo(map(wording.settlement_line, settlements))
        if not settlements:
            click.echo(f"lease {lease_id} has no unsettled hour that is final")
        lease = desk.book().lease(lease_id)
        if passed := desk.pass_rent(lease.cluster_id, account):
            click.echo(f"cluster {lease.cluster_id} received {wording.amount(passed)} of rent")
        if refund := desk.pay_refund(str(account.address), account):
            click.echo(f"you received {wording.amount(refund)} of earlier refunds")

    def end(self, lease_id: int) -> None:
        desk = self._desk
        desk.check("end", self._account, lease_id)
        lease = desk.book().lease(lease_id)
        _, last_epoch = desk.system.registry.epochRange(lease.cluster_id)
        until = max(last_epoch + 1 if last_epoch else desk.next_epoch(), lease.from_epoch)
        rest = lease.rent_from_usd6(until)
        refund = rest if last_epoch else lease.end_refund_down_usd6(until)
        click.echo(
            f"ending at {hour_text(until)} refunds {wording.amount(refund)}; the fee is"
            f" {wording.amount(rest - refund)}"
        )
        confirm(f"End lease {lease_id}?", self._yes)
        desk.end(lease_id, self._account)
        self.show(lease_id)


def read_ssh_key(path: Path) -> SshKey:
    """The public key in a file, also as Windows saves it. Raises InvalidInput."""
    with _opened(path) as file:
        text = file.read(4 * MAX_KEY_BYTES)
    if text.startswith((BOM_UTF16_LE, BOM_UTF16_BE)):
        text = text.decode("utf-16", errors="replace").encode()
    return parse_ssh_key(text.removeprefix(BOM_UTF8))


def _sha256(path: Path) -> bytes:
    with _opened(path) as file:
        return hashlib.file_digest(file, "sha256").digest()


@contextmanager
def _opened(path: Path) -> Iterator[BufferedReader]:
    try:
        with path.open("rb") as file:
            yield file
    except OSError as error:
        raise Malformed("the file", str(path), f"a readable file ({error.strerror})") from None


def _epoch_of(start: int) -> Epoch:
    if start % EPOCH_SECONDS:
        raise Malformed("--start", utc(start), "a full hour")
    return epoch_at(start)


def _echo(lines: Iterable[str]) -> None:
    for line in lines:
        click.echo(line)
