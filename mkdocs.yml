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
      - tutorial-asyncio.md
      - tutorial.md
      - tutorial-compose.md
      - shrinking.md
      - ci.md
  - Daily use:
      - install.md
      - project.md
      - subject.md
      - claims.md
      - unknown.md
      - sweeps.md
      - nightly.md
      - concepts.md
  - Your kind of system:
      - servers.md
      - compose.md
      - test-commands.md
      - images.md
      - asyncio.md
      - maelstrom.md
      - virtual-time.md
      - virtual-containers.md
      - compose-keys.md
      - own-mesh.md
      - node-contract.md
  - What to check:
      - actions.md
      - linearizability.md
      - transactions.md
      - causal.md
      - queues.md
      - job-queues.md
      - owned-keys.md
      - latency.md
      - crdt-laws.md
      - crdt-meanings.md
      - invariants.md
      - extending.md
  - Faults:
      - campaigns.md
      - disks-and-clocks.md
      - resets.md
      - http-errors.md
      - dns.md
      - byzantine.md
      - tutorial-byzantine.md
  - Results:
      - findings.md
      - performance.md
      - comparison.md
  - The reference mesh:
      - reference-mesh.md
      - mesh-library.md
      - specification/README.md
      - specification/decisions.md
      - specification/byzantine.md
      - specification/checks.md
  - Development:
      - repository/ARCHITECTURE.md
      - repository/CONTRIBUTING.md
      - repository/CHANGELOG.md
  - Reference:
      - api.md
      - limits.md
      - commands.md
      - checkers.md
      - bundled-campaigns.md
      - faults-and-backends.md
