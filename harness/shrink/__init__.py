"""Makes a failed run small.  Nothing here knows the search that has found the failure.

Begin with `smallest`.  It calls `shrink` for the simulator, and `real_shrink` for real nodes.  `target` says which
failure a smaller plan must still show.

    shrink.py           the search in the simulator.  order.py says which plan is simpler, tries.py makes the runs on
                        all processors, and by_chance.py gives races further tries
    real_shrink.py      the search on real nodes, where one try without the failure proves little
    clues.py            the first candidates, which the failed run suggests
    certain_links.py    makes a random fault of links certain, so that deleting an operation does not move its effect
    frozen.py           replaces reactive faults and drawn lies by the ordinary steps that they took
    http_steps.py       does the same for the hits of an `http-error`
    smaller_ambush.py   shortens the script of an ambush.  smaller_script.py does so for scenes, and fewer_scenes.py
                        for twins

More processors make a search faster, and do not change its steps.  A user's fault is one step, whatever it does.  A
seed node keeps leaving late: if it left before the other nodes had met, correct nodes would stay apart, too.
"""
