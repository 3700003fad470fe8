"""The faults that the guides to HTTP errors and to DNS show are valid in a campaign."""

import tomllib

import pytest
import tomli_w

from harness.plan.campaign import parse_campaign
from tests.docs.test_examples import LEAST, blocks


@pytest.mark.parametrize("page", ["guides/http-errors.md", "guides/dns.md"])
def test_the_faults_of_a_guide_are_read(page: str) -> None:
    sample = tomllib.loads(blocks(page, "toml")[-1])
    campaign = parse_campaign(tomli_w.dumps(LEAST | sample).encode(), source=page)
    assert len(campaign.faults) == len(sample["faults"])
