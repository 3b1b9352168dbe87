# The site of the manual. scripts/site builds it, and hooks.py makes the sidebar from docs/README.md.
site_name: Weir
docs_dir: ..
site_dir: ../../dist/site
exclude_docs: |
  /site/*
  !/site/style.css
  /testdata/
  *.go
hooks: [hooks.py]
extra_css: [site/style.css]
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

# A page loads nothing from other hosts. That rules out web fonts, and repo_url, for which the theme calls GitHub.
theme:
  name: material
  font: false
  icon:
    logo: material/waves
  features: [content.code.copy, navigation.footer, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: blue grey
      toggle: {icon: material/weather-night, name: Dark theme}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: blue grey
      toggle: {icon: material/weather-sunny, name: Light theme}
extra:
  source: https://github.com/weirstream/weir/blob/main/

markdown_extensions:
  - tables
  - pymdownx.escapeall
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # GitHub's anchors
