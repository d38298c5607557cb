- name: Write the page
  module: core.file.rendered
  params: { path: "${ input.folder }/${ input.name }.html", template: templates/page.html.tmpl }

- name: List the page
  module: core.line.present
  params: { path: "${ input.folder }/sitemap.txt", line: "/${ input.name }.html", create: true }
