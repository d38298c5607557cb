// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { hashConfig } from "../../config/config_hash.ts";
import { redactedText } from "../../config/config_text.ts";
import { generateMember } from "../../config/generate/testing_member.ts";
import { CA_ARG, grubImage } from "../../config/image/testing.ts";
import { awaitsJoinCa } from "./join_ca_wait.ts";
import { recordAfter, running, TURN } from "./testing_plan.ts";

Deno.test("an upgrade waits until the machine has the CA in its configuration, and for no other change", () => {
  const boot = { running: grubImage({ isInstalled: false }), args: [CA_ARG] };
  const without = generateMember({ contract: "v1.11" });
  const repaired = generateMember({ contract: "v1.11", boot });
  const edited = generateMember({ contract: "v1.11", boot, texts: ["machine: {env: {A: b}}"] });
  const waits = (config: typeof without, { spec: { data } }: typeof without, args = [CA_ARG]) => {
    const told = fakeResource(ClusterMachineConfigStatus, "m", {
      clusterMachineConfigSha256: hashConfig(data, undefined),
      redactedCurrentMachineConfig: redactedText(data),
    });
    return awaitsJoinCa({ current: undefined, config, told }, args);
  };
  deepStrictEqual([waits(without, without), waits(repaired, without)], [true, true]);
  deepStrictEqual([waits(repaired, repaired), waits(edited, repaired)], [false, false]);
  strictEqual(waits(without, without, []), false);
});

Deno.test("only a ready machine waits for the CA, and it takes no slot meanwhile", () => {
  const facts = { awaitsJoinCa: () => true, slotState: { ...TURN, slot: undefined } };
  const waiting = recordAfter({}, facts);
  deepStrictEqual([waiting.awaitsJoinCa, waiting.slotRequest], [true, SlotRequest.NONE]);
  strictEqual(recordAfter(waiting, { ...facts, live: running(false) }).awaitsJoinCa, false);
  strictEqual(recordAfter(waiting, { ...facts, awaitsJoinCa: () => false }).awaitsJoinCa, false);
});
