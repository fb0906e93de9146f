"""A reporter signs only the report that it has computed itself."""

from dataclasses import replace

import pytest

from rackstream.domain.telemetry.figures import ClusterFigures, Totals
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.oracle.server.quorum.proposal_validator import ProposalRefused, require_same

OWN = ClusterReport(ClusterFigures(1, 500, 3_600, 3_000, 2_000, 1_000), bytes(32))


@pytest.mark.parametrize("field", Totals._fields)
def test_require_same__one_figure_is_higher__is_refused_by_its_name(field):
    figures = replace(OWN.figures, **{field: getattr(OWN.figures, field) + 1})

    with pytest.raises(ProposalRefused, match=f"the proposed {field} is"):
        require_same(ClusterReport(figures, OWN.sample_root), OWN)
