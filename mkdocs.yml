# `make docs` builds the manual. Its pages load nothing from other sites. Only the search needs a web server.
site_name: knhk-harness
site_dir: build/manual
use_directory_urls: false
hooks: [docs/mkdocs_hooks.py]
exclude_docs: |
  /mkdocs_hooks.py
  __pycache__/
  /examples/memberlist/memberlist-gset

theme:
  name: material
  font: false
  features: [navigation.sections, navigation.footer, content.code.copy]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey }
    - { media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey }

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
  - Tutorials:
      - A server: tutorial.md
      - An asyncio program: tutorial-asyncio.md
  - Findings: findings.md
  - Comparison: comparison.md
  - Guides:
      - project.md
      - own-mesh.md
      - servers.md
      - disks-and-clocks.md
      - images.md
      - toxics.md
      - asyncio.md
      - invariants.md
      - crdt-laws.md
      - owned-keys.md
      - linearizability.md
      - queues.md
      - transactions.md
      - extending.md
      - nightly.md
  - Reference:
      - api.md
      - commands.md
      - subject.md
      - campaigns.md
      - checkers.md
      - anomalies.md
      - node-contract.md
      - limits.md
      - performance.md
  - The reference mesh:
      - specification/README.md
      - specification/decisions.md
      - specification/byzantine.md
      - discovery.md
  - Development:
      - repository/ARCHITECTURE.md
      - repository/CONTRIBUTING.md
      - repository/CHANGELOG.md
