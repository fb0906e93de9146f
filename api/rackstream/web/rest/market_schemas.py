"""Models of the JSON answers about offers, leases and prices, as in `schemas.py`."""

from __future__ import annotations

from typing import Literal

from pydantic import Field

from rackstream.domain.leases.gpu_lease import LeasePhase
from rackstream.service.web.cluster_models import Account, BigInteger, Bps, Hash
from rackstream.service.web.openapi import Model
from rackstream.web.rest.schemas import AnswerBlock


class ListedShareOffer(Model):
    """`maker` to `salt` are the fields of the offer that `ShareMarket.take` expects, in order."""

    offer_id: Hash
    maker: Account
    taker: Account = Field(description="The only account that may take it; zero for anyone.")
    cluster_id: int
    is_sale: bool = Field(description="Whether the maker sells.")
    offered_units: BigInteger
    min_units: BigInteger = Field(description="The smallest trade.")
    price_usd6: BigInteger = Field(description="Of a whole share.")
    expires_at: int
    salt: int
    left_units: BigInteger
    covered_units: BigInteger = Field(
        description="Of those left, what the maker's balance and allowance cover."
    )


class ShareOffersAnswer(Model):
    block: AnswerBlock
    total: int = Field(description="Number of the cluster's open offers.")
    next: int | None = Field(description="`after` of the next page; null on the last one.")
    offers: list[ListedShareOffer]


class ListedTrade(Model):
    number: int = Field(description="Counts the cluster's trades from 1.")
    offer_id: Hash
    seller: Account
    buyer: Account
    units: BigInteger
    price_usd6: BigInteger = Field(description="Of a whole share.")
    amount_usd6: BigInteger
    time: int
    transaction: Hash


class TradesAnswer(Model):
    block: AnswerBlock
    next: int | None = Field(description="`before` of the next page; null on the last one.")
    trades: list[ListedTrade]


class ListedLease(Model):
    """`paidUsd6` = `heldUsd6` + `earnedUsd6` + `refundedUsd6`."""

    lease_id: int
    cluster_id: int
    phase: LeasePhase
    holder: Account
    gpus: int
    price_usd6: BigInteger = Field(description="Of a GPU-hour.")
    starts_at: int
    ends_at: int
    settled_until: int
    paid_usd6: BigInteger
    held_usd6: BigInteger = Field(description="The rent of the hours that are not settled.")
    earned_usd6: BigInteger = Field(description="By the cluster, with the fee for an early end.")
    refunded_usd6: BigInteger = Field(description="For missing GPU time and an early end.")


class HeldLeasesAnswer(Model):
    block: AnswerBlock
    next: int | None = Field(description="`before` of the next page; null on the last one.")
    leases: list[ListedLease]


class SettledHours(Model):
    starts_at: int
    ends_at: int
    holder: Account = Field(description="The refund is this account's.")
    is_stated: bool = Field(description="False if the hours were overdue and count as delivered.")
    missing_gpu_seconds: int
    refund_usd6: BigInteger
    earned_usd6: BigInteger
    transaction: Hash


class CurtailedHours(Model):
    starts_at: int
    ends_at: int
    gpus: int = Field(description="Of the whole cluster.")


class LeaseAnswer(ListedLease):
    block: AnswerBlock
    lessee: Account = Field(description="The account that rented it.")
    end_fee_bps: Bps = Field(description="Part of the remaining rent that an early end costs.")
    end_refund_usd6: BigInteger = Field(description="Refunded when it was ended early.")
    deferred_usd6: BigInteger = Field(
        description="The holder's refunds, of all leases, that the stablecoin has refused so far."
    )
    settlements: list[SettledHours]
    curtailments: list[CurtailedHours]


class PriceInput(Model):
    lease_id: int
    block_number: int = Field(description="Of its `Rented` event.")
    region: str
    lessee: Account
    gpu_hours: int = Field(description="Without those that an early end cut off.")
    price_usd6: BigInteger
    is_related: bool = Field(description="If true, it does not count.")


class ListedGpuPrice(Model):
    gpu_model: str
    region: str | None = Field(description="Null for all regions together.")
    status: Literal["published", "too-few"]
    median_usd6: BigInteger | None = Field(description="Of a GPU-hour; null if there are too few.")
    leases: int = Field(description="Those that count.")
    lessees: int
    gpu_hours: int
    inputs: list[PriceInput] = Field(description="Cheapest first.")


class PriceIndexAnswer(Model):
    block: AnswerBlock
    window_days: int
    min_leases: int
    min_lessees: int
    prices: list[ListedGpuPrice]
