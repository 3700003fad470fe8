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

theme:
  name: material
  font: false
  features: [navigation.sections, navigation.footer, content.code.copy]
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
  - Start here:
      - tutorials/asyncio.md
      - tutorials/server.md
      - tutorials/compose.md
      - guides/shrinking.md
      - guides/ci.md
  - Daily use:
      - guides/install.md
      - guides/project.md
      - reference/subject.md
      - reference/claims.md
      - guides/unknown.md
      - reference/sweeps.md
      - guides/nightly.md
      - reference/concepts.md
  - Your kind of system:
      - guides/servers.md
      - guides/compose.md
      - guides/test-commands.md
      - guides/images.md
      - guides/asyncio.md
      - guides/maelstrom.md
      - guides/virtual-time.md
      - guides/virtual-containers.md
      - reference/compose-keys.md
      - guides/own-mesh.md
      - reference/node-contract.md
  - What to check:
      - reference/actions.md
      - guides/linearizability.md
      - guides/transactions.md
      - guides/causal.md
      - guides/queues.md
      - tutorials/job-queue.md
      - guides/owned-keys.md
      - guides/latency.md
      - guides/crdt-laws.md
      - reference/crdt-meanings.md
      - guides/invariants.md
      - guides/extending.md
  - Faults:
      - reference/campaigns.md
      - guides/disks-and-clocks.md
      - guides/resets.md
      - guides/http-errors.md
      - guides/dns.md
      - guides/byzantine.md
      - tutorials/byzantine.md
  - Results:
      - findings.md
      - performance.md
      - comparison.md
  - The reference mesh:
      - guides/reference-mesh.md
      - guides/mesh-library.md
      - specification/README.md
      - specification/decisions.md
      - specification/byzantine.md
      - specification/checks.md
  - Development:
      - repository/ARCHITECTURE.md
      - repository/CONTRIBUTING.md
      - repository/CHANGELOG.md
  - Reference:
      - reference/api.md
      - reference/limits.md
      - reference/commands.md
      - reference/checkers.md
      - reference/bundled-campaigns.md
      - reference/faults-and-backends.md
