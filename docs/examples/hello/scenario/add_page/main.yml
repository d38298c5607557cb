name: add_page
description: Adds a page to the site that the state names
input:
  name: { type: string, required: true, pattern: "[a-z0-9-]+" }
  title: { type: string }
validate:
  - { that: "input.name != 'index'", message: The front page belongs to the scenario "create" }
state_changes:
  - { add: pages, value: "${ input.name }" }
tasks:
  - name: The site exists
    assert: {
      that: [has(state.root)],
      message: Apply "create" first and give both the same --state,
    }

  - name: Publish the page
    apply:
      destiny: page
      input:
        folder: "${ state.root }/public"
        name: "${ input.name }"
        title: "${ default(input.title, input.name) }"
        footer: "${ essence.footer }"
