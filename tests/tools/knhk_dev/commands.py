"""The commands `bench` and `mutants`.  Each gets the options that the harness's parser has read."""

import os
from argparse import Namespace
from pathlib import Path
from unittest.mock import patch

from harness.backends.registry import has_virtual_time
from harness.plan.bundled import campaign_file
from harness.support.errors import EXIT_BAD_INPUT, EXIT_VALID, require
from harness.support.output import say
from knhk_dev.mutant_sizes import shrink_mutants
from knhk_dev.mutants import run_mutants, run_real_mutants


def on_python_path():
    """Inside this block, new processes can import this package, too."""
    folders = [str(Path(__file__).resolve().parents[1]), os.environ.get("PYTHONPATH")]
    return patch.dict(os.environ, PYTHONPATH=os.pathsep.join(filter(None, folders)))


def bench(options: Namespace) -> int:
    """Run the named measurements, or all, and print the results."""
    from knhk_dev.bench.run import BENCHES, run_benches

    unknown = [name for name in options.names if name not in BENCHES]
    if unknown:
        say(f'unknown bench "{unknown[0]}"; one of {", ".join(BENCHES)}')
        return EXIT_BAD_INPUT
    with on_python_path():
        run_benches(options.names or list(BENCHES))
    return EXIT_VALID


def mutants(options: Namespace) -> int:
    """Run the mesh with each named planted bug, or with all, and then without bugs.  Print which bugs were found."""
    simulated = has_virtual_time(options.backend)
    seeds = options.seeds or (200 if simulated else 3)
    if options.shrink:
        require(simulated, "--shrink", "", f"works only in the simulator, not on {options.backend}")
        return shrink_mutants(options.bugs, names=options.names, seeds=seeds, jobs=options.jobs)
    false_alarm_seeds = options.false_alarm_seeds
    if false_alarm_seeds is None:
        false_alarm_seeds = 20 if simulated else 1
    campaign = None if options.campaign is None else campaign_file(options.campaign)
    hunt = {"names": options.names, "seeds": seeds, "false_alarm_seeds": false_alarm_seeds, "campaign": campaign}
    if simulated:
        return run_mutants(options.bugs, jobs=options.jobs, **hunt)
    return run_real_mutants(options.bugs, backend=options.backend, transport=options.transport, **hunt)
