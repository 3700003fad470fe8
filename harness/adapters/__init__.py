"""One adapter for each family of subjects.  `harness.plan.adapter` has the interface and the registry."""
