name: page
description: One page, and its line in the map of the site
input:
  folder: { type: string, required: true }
  name: { type: string, required: true, pattern: "[a-z0-9-]+" }
  title: { type: string, required: true }
  footer: { type: string, default: "", allow_empty: true }
