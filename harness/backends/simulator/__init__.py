"""The deterministic simulator.  It runs a subject's own code in virtual time, on simulated links and disks.

Equal plans give equal histories and equal trace hashes, in any process.

    backend.py         the whole: loop.py has the clock, network.py the links, disk.py the disks, and host.py a machine
    faults.py          the handler of each kind of fault
    fault_times.py     when faults may next begin or end, so that no blocking call outlasts one unseen
    liars.py           gives the frames of Byzantine nodes to `faults.lies`.  voices.py calls each kind of host's hooks
    twins.py           runs a second instance of a node
    storm.py           limits the work of a run
    look.py            reads the nodes' files and threads at one moment, for `replay --at`.  It changes nothing
    private_folder.py  a node's own version of the home or of /tmp
    listing_order.py   the order in which a simulated machine lists a directory

    reference_mesh.py, python_mesh.py   run the reference mesh, and a user's class without I/O
    class_fence.py     keeps such a class from changing files
    mesh_host.py, memory_archive.py     the checkpoints of the reference mesh's nodes
    audit/                              checks rules inside the nodes of the reference mesh
    aio/                                runs unmodified asyncio programs
    lockstep/                           runs unmodified programs in any language
    forked/, tcpip/, undo_logs/         the process of a run, the network and the disks, for both of these

If a Byzantine node causes endless work, or its class loops for ever, only that node ends (byzantine_storms.py).
Otherwise a Byzantine node could end a run before the correct nodes are judged.
"""
