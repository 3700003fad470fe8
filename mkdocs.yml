# `make docs` builds the manual. Its pages load nothing from other sites. Only the search needs a web server.
site_name: knhk-harness
site_dir: build/manual
use_directory_urls: false
hooks: [docs/mkdocs_hooks.py]
exclude_docs: |
  /mkdocs_hooks.py
  /reference.py
  __pycache__/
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
  - Concepts: concepts.md
  - Findings: findings.md
  - Comparison: comparison.md
  - Tutorials:
      - A compose project: tutorial-compose.md
      - A server: tutorial.md
      - An asyncio program: tutorial-asyncio.md
  - Daily use:
      - install.md
      - project.md
      - choosing.md
      - unknown.md
      - ambush.md
      - shrinking.md
      - nightly.md
  - Ways in:
      - compose.md
      - runner.md
      - test-commands.md
      - images.md
      - servers.md
      - disks-and-clocks.md
      - toxics.md
      - asyncio.md
      - maelstrom.md
      - virtual-time.md
      - own-mesh.md
  - What to check:
      - invariants.md
      - crdt-laws.md
      - owned-keys.md
      - linearizability.md
      - queues.md
      - transactions.md
      - causal-stores.md
      - causal.md
      - extending.md
  - Reference:
      - api.md
      - commands.md
      - options.md
      - subject.md
      - campaigns.md
      - bundled-campaigns.md
      - checkers.md
      - checker-reference.md
      - anomalies.md
      - node-contract.md
      - limits.md
      - performance.md
  - The reference mesh:
      - mesh-library.md
      - specification/README.md
      - specification/decisions.md
      - specification/byzantine.md
      - specification/checks.md
      - discovery.md
  - Development:
      - repository/ARCHITECTURE.md
      - repository/CONTRIBUTING.md
      - repository/CHANGELOG.md
