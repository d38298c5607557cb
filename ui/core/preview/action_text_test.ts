// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual } from "node:assert/strict";
import { InstallDiskSchema } from "../../../proto/gen/batuta/disk_pb.ts";
import { ActionSchema, EffectSchema, Reboot } from "../../../proto/gen/batuta/preview_pb.ts";
import { RiskSchema, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { describePreview } from "./action_text.ts";

const NOTHING = { plan: { steps: [] }, problems: [], risks: [], actions: [], effects: [] };

const action = (text: string, machines: string[], count = machines.length) =>
  create(ActionSchema, { text, machines, count });

Deno.test("describePreview() names every machine that the server lists", () => {
  const ids = Array.from({ length: 150 }, (_, at) => `m${at}`);
  const [one, verdict] = [{ machines: ["m1"], count: 1 }, RiskVerdict.UNACKNOWLEDGED];
  const said = describePreview({
    ...NOTHING,
    actions: [
      action("Wipes them.", ids),
      action("Adds 3.", ["m1"], 3),
      action("Wipes m1.", ["m1"]),
      action("Deletes etcd.", []),
    ],
    effects: [create(EffectSchema, { ...one, reboot: Reboot.YES })],
    risks: [
      create(RiskSchema, { ...one, id: "r", verdict, message: "it has data", advice: "wait" }),
    ],
  });
  deepStrictEqual(said.effects, [
    `Wipes them. (${ids.join(", ")})`,
    "Adds 3. (m1 and 2 more)",
    "Wipes m1.",
    "Deletes etcd.",
  ]);
  deepStrictEqual(said.configurations, ["On 1 machine, with a reboot (m1)"]);
  deepStrictEqual(said.risks, ["Risk r (unacknowledged): it has data (m1); wait."]);
});

Deno.test("describePreview() names the installations that an action only counts", () => {
  const disk = create(InstallDiskSchema, { path: "/dev/sdb" });
  const [actions, installDisks] = [[action("Adds 2.", ["m1"], 2)], { m1: disk, m2: disk }];
  deepStrictEqual(describePreview({ ...NOTHING, actions, installDisks }).effects, [
    "Adds 2. (m1 and 1 more)",
    "Overwrites /dev/sdb of m2.",
  ]);
});
