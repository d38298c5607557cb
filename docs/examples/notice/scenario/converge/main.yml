name: converge
description: Publishes a text; a check of drift runs it dry, with the text of the state
input:
  text: { type: string, required: true, max_length: 200 }
  pause_seconds: { type: integer, default: 0, min: 0, max: 600 }
state_changes:
  - { set: text, value: "${ input.text }" }
tasks:
  - name: Write the notice
    module: core.file.present
    params:
      path: "${ state.root }/${ soulprint.self.sid }/notice.txt"
      content: "${ input.text }\n"

  - name: Take some time
    module: core.exec.run
    when: input.pause_seconds > 0
    params: { cmd: sleep, args: ["${ input.pause_seconds }"] }
