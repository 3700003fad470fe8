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
  /examples/dbft/dbft-kv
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
  - Concepts: concepts.md
  - Tutorials:
      - A compose project: tutorial-compose.md
      - A server: tutorial.md
      - An asyncio program: tutorial-asyncio.md
      - A Byzantine protocol: tutorial-byzantine.md
  - Daily use:
      - install.md
      - project.md
      - choosing.md
      - claims.md
      - unknown.md
      - shrinking.md
      - nightly.md
  - Your kind of system:
      - compose.md
      - test-commands.md
      - servers.md
      - images.md
      - runner.md
      - asyncio.md
      - maelstrom.md
      - virtual-time.md
      - own-mesh.md
      - node-contract.md
  - Faults:
      - campaigns.md
      - faults-and-backends.md
      - disks-and-clocks.md
      - ambush.md
      - scenes.md
      - byzantine.md
      - resets.md
      - toxics.md
  - What to check:
      - actions.md
      - linearizability.md
      - transactions.md
      - queues.md
      - latency.md
      - causal-stores.md
      - causal.md
      - owned-keys.md
      - crdt-laws.md
      - crdt-programs.md
      - invariants.md
      - extending.md
  - Reference:
      - commands.md
      - options.md
      - subject.md
      - bundled-campaigns.md
      - checkers.md
      - checker-reference.md
      - anomalies.md
      - api.md
      - limits.md
  - Results:
      - findings.md
      - performance.md
      - comparison.md
  - The reference mesh:
      - specification/README.md
      - specification/decisions.md
      - specification/byzantine.md
      - specification/checks.md
      - discovery.md
      - mesh-library.md
  - Development:
      - repository/ARCHITECTURE.md
      - repository/CONTRIBUTING.md
      - repository/CHANGELOG.md
