// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { ChangePlanSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Reboot, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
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

Deno.test("formatPlan() leads with refusals and effects, and shows host names", () => {
  strictEqual(
    formatPlan(planWith("x"), "text"),
    `Refused:
  x

Effects:
  [DATA LOSS] x (x, nameless and 1 more)

Warnings:
  x

Machine configurations:
  3 machines, reboot: x, nameless and 1 more
    -x

Resources:
  Patches/x updated
    +x
  Nodes/uuid (x) deleted

The plan is refused: 0 to create, 1 to update, 1 to delete, 1 unchanged.
`,
  );
});

Deno.test("formatPlan() keeps users' text inside code in Markdown", () => {
  const text = "`` @zq9wk4 <b>zq9wk4</b>\n```\n# zq9wk4\r````\u2028[zq9wk4](x) \x1b[2J `";
  const markdown = formatPlan(planWith(text), "markdown");
  doesNotMatch(markdown, /[^\P{Cc}\n]/u);
  // A code block or span ends at the first run of backticks that is as long as its opening.
  const outside = markdown.replace(/^(`{3,})diff\n(?:.*\n)*?\1`*\n/gm, "")
    .replace(/^(?:- (?:\*\*[\w ]+\*\* )?)?(`+) .*?(?<!`)\1(?!`)/gm, "");
  deepStrictEqual(outside.split("\n").filter((line) => /zq9wk4|`/.test(line)), []);
});

Deno.test("formatPlan() names the clusters of a sentence, and says each thing once", () => {
  const of = (id: string) => ({ type: Cluster.type, id });
  const plan = create(ChangePlanSchema, {
    resources: ["a", "b"].map((id) => ({ ref: of(id), outcome: "updated", diff: "-1\n+2\n" })),
    preview: {
      complete: true,
      effects: ["m1", "m2"].map((id) => ({
        machines: [id],
        count: 1,
        reboot: Reboot.NO,
        diff: "+3",
      })),
      actions: [
        { ref: of("a"), text: "Deletes etcd.", weight: Weight.DATA_LOSS },
        { ref: of("b"), text: "Reboots 1 machine of b-workers.", weight: Weight.REBOOTS },
        ...["a", "b"].map((id) => ({ ref: of(id), text: "etcd has 1 member.", isWarning: true })),
      ],
    },
  });
  strictEqual(
    formatPlan(plan, "text").replaceAll(Cluster.type, "Clusters"),
    `Effects:
  [DATA LOSS] a: Deletes etcd.
  [reboot] Reboots 1 machine of b-workers.

Warnings:
  a, b: etcd has 1 member.

Machine configurations:
  2 machines, no reboot: m1, m2
    +3

Resources:
  Clusters/a updated
    -1
    +2
  Clusters/b updated, like a

Plan: 0 to create, 2 to update, 0 to delete, 0 unchanged.
`,
  );
});

Deno.test("a long plan fits into a comment, and keeps its loss", () => {
  const resources = Array.from({ length: 2_000 }, (_, at) => (
    { ref: { type: "Patches", id: `p${at}` }, outcome: "created", diff: `+${at}\n`.repeat(50) }
  ));
  const actions = [{ text: "Wipes 1 machine.", weight: Weight.DATA_LOSS }];
  const plan = create(ChangePlanSchema, { resources, preview: { complete: true, actions } });
  const comment = formatPlan(plan, "markdown");
  ok(comment.length < 65_536);
  match(comment, /^### batuta plan: data loss\n[^]*?\*\*DATA LOSS\*\* ` Wipes[^]*do not fit here/);
});
