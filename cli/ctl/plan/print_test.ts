// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { ChangePlanSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Reboot, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { formatPlan } from "./print.ts";

function planWith(text: string) {
  const machines = { machines: ["uuid", "nameless"], count: 3 };
  return create(ChangePlanSchema, {
    hostnames: { uuid: text },
    resources: [
      { ref: { type: "Patches", id: text }, outcome: "updated", diff: `+${text}\n` },
      { ref: { type: "Nodes", id: "uuid" }, outcome: "deleted" },
      { ref: { type: "Sets", id: "same" }, outcome: "unchanged" },
    ],
    preview: {
      complete: true,
      effects: [{ ...machines, reboot: Reboot.YES, diff: `-${text}\n` }],
      actions: [{ ...machines, text, weight: Weight.DATA_LOSS }, { text, isWarning: true }],
      problems: [{ text }],
    },
  });
}

Deno.test("formatPlan() shows changes, effects and refusals with host names", () => {
  strictEqual(
    formatPlan(planWith("x"), "text"),
    `Resources:
  Patches/x updated
    +x
  Nodes/uuid (x) deleted

Machine configurations:
  3 machines, reboot: x, nameless and 1 more
    -x

Effects:
  [DATA LOSS] x (x, nameless and 1 more)

Warnings:
  x

Refused:
  x

The plan is refused: 0 to create, 1 to update, 1 to delete, 1 unchanged.
`,
  );
});

Deno.test("formatPlan() keeps users' text inside code in Markdown", () => {
  const text = "`` @zq9wk4 <b>zq9wk4</b>\n```\n# zq9wk4\r````\u2028[zq9wk4](x) \x1b[2J `";
  const markdown = formatPlan(planWith(text), "markdown");
  doesNotMatch(markdown, /[^\P{Cc}\n]/u);
  // A code block or span ends at the first run of backticks that is as long as its opening.
  const outside = markdown.replace(/^ {2}(`{3,})diff\n(?: {2}.*\n)*? {2}\1`*\n/gm, "")
    .replace(/^- (`+) .*?(?<!`)\1(?!`)/gm, "");
  deepStrictEqual(outside.split("\n").filter((line) => /zq9wk4|`/.test(line)), []);
});
