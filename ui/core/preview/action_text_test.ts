// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { InstallDiskSchema } from "../../../proto/gen/batuta/disk_pb.ts";
import { ActionSchema } from "../../../proto/gen/batuta/preview_pb.ts";
import { describeAction, describeOtherDisks } from "./action_text.ts";

const action = (text: string, machines: string[], count = machines.length) =>
  create(ActionSchema, { text, machines, count });

Deno.test("describeAction() names every machine that the server lists", () => {
  const ids = Array.from({ length: 150 }, (_, at) => `m${at}`);
  strictEqual(describeAction(action("Wipes them.", ids)), `Wipes them. (${ids.join(", ")})`);
  strictEqual(describeAction(action("Adds 3.", ["m1"], 3)), "Adds 3. (m1 and 2 more)");
  strictEqual(describeAction(action("Wipes m1.", ["m1"])), "Wipes m1.");
  strictEqual(describeAction(action("Deletes etcd.", [])), "Deletes etcd.");
});

Deno.test("describeOtherDisks() names the installations that an action only counts", () => {
  const disk = create(InstallDiskSchema, { path: "/dev/sdb" });
  deepStrictEqual(describeOtherDisks([action("Adds 2.", ["m1"], 2)], { m1: disk, m2: disk }), [
    "Overwrites /dev/sdb of m2.",
  ]);
});
