# `make docs` builds the manual. Its pages load nothing from other sites. Only the search needs a web server.
site_name: knhk-harness
site_dir: build/manual
use_directory_urls: false
hooks: [docs/mkdocs_hooks.py]
exclude_docs: |
  /*.py
  __pycache__/
  node_modules/
  target/
  /examples/dragonboat/dbkv
  /examples/memberlist/memberlist-gset
  /examples/rust-mesh/rust-mesh

theme:
  name: material
  font: false
  features: [navigation.footer, content.code.copy]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey }
    - { media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey }

extra_css: [manual.css]

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: { permalink: true }

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

not_in_nav: |
  /examples/
  /repository/

nav:
  - Overview: index.md
  - All pages: contents.md
  - Tutorials:
      - tutorials/asyncio.md
      - tutorials/compose.md
      - tutorials/server.md
      - tutorials/maelstrom.md
      - tutorials/crdt.md
      - tutorials/byzantine.md
      - tutorials/job-queue.md
  - Guides:
      - Your kind of system:
          - guides/compose.md
          - guides/servers.md
          - guides/asyncio.md
          - guides/maelstrom.md
          - guides/crdt-laws.md
          - guides/byzantine.md
          - guides/spec-mesh.md
          - guides/own-mesh.md
          - guides/test-commands.md
      - Daily use:
          - guides/types.md
          - guides/sweeps.md
          - guides/claims.md
          - guides/shrinking.md
          - guides/unknown.md
          - guides/campaigns.md
          - guides/project.md
          - guides/ci.md
          - guides/nightly.md
      - Where it runs:
          - guides/install.md
          - guides/images.md
          - guides/virtual-time.md
          - guides/virtual-containers.md
      - More to check:
          - guides/linearizability.md
          - guides/transactions.md
          - guides/causal.md
          - guides/queues.md
          - guides/owned-keys.md
          - guides/latency.md
          - guides/invariants.md
          - guides/extending.md
      - More faults:
          - guides/disks-and-clocks.md
          - guides/resets.md
          - guides/http-errors.md
          - guides/dns.md
      - The reference mesh:
          - guides/reference-mesh.md
          - guides/mesh-library.md
  - Reference:
      - Commands and results:
          - reference/concepts.md
          - reference/commands.md
          - reference/api.md
          - reference/claims.md
          - reference/sweeps.md
          - reference/dask.md
          - reference/failures.md
          - reference/unknown.md
          - reference/limits.md
          - reference/security.md
      - Subjects:
          - reference/subject.md
          - reference/actions.md
          - reference/adapter.md
          - reference/compose.md
          - reference/compose-keys.md
          - reference/asyncio.md
          - reference/virtual-time.md
          - reference/maelstrom.md
          - reference/node-contract.md
      - Faults:
          - reference/campaigns.md
          - reference/bundled-campaigns.md
          - reference/faults-and-backends.md
          - reference/disks-and-clocks.md
          - reference/connection-faults.md
          - reference/byzantine.md
      - Checks:
          - reference/checkers.md
          - reference/histories.md
          - reference/consistency-models.md
          - reference/job-queue.md
          - reference/latency.md
          - reference/crdt-laws.md
          - reference/crdt-meanings.md
          - reference/extensions.md
      - The reference mesh:
          - reference/mesh-campaigns.md
          - reference/mesh-api.md
          - specification/README.md
          - specification/decisions.md
          - specification/byzantine.md
          - specification/promises.md
          - specification/checks.md
  - Results:
      - findings.md
      - performance.md
      - comparison.md
  - For maintainers:
      - repository/ARCHITECTURE.md
      - repository/CONTRIBUTING.md
      - repository/CHANGELOG.md
