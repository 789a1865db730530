# build_site.py copies this beside the staged pages, and adds site_name and nav.
docs_dir: pages
strict: true
# Links name files, so that the site also works without a server.
use_directory_urls: false
theme:
  name: material
  custom_dir: theme
  # The theme's fonts would come from another site.
  font: false
  features: [navigation.top]
  palette: {primary: blue grey, accent: indigo}
extra_css: [manual.css]
plugins: [search]
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      # The anchors are GitHub's.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
