// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { CA, JOIN_URL } from "../../controllers/config/image/testing.ts";
import type { MachineId } from "../../lib/base/ids.ts";
import { Secret } from "../../lib/base/redact.ts";
import { type StateCore } from "../../lib/cosi/state/core.ts";
import { ANNOTATION_MAX_USES } from "../../resources/labels.ts";
import { JoinToken, JoinTokenUsage } from "../../resources/link/join_token.ts";
import { peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { MachineLabel } from "../../resources/machine/machine.ts";
import { SiderolinkAPIConfig } from "../../resources/link/join_config.ts";
import { joinConfigOf } from "../services/management/join_tokens.ts";
import { ID, join, startFixture } from "./testing_join.ts";

/** The token in the join configuration that clients get for these labels. */
async function labeledToken(state: StateCore, machineLabels: Record<string, string>) {
  const spec = { machineApiAdvertisedUrl: JOIN_URL, joinCa: CA, eventsPort: 1, logsPort: 2 };
  await putResource(state, SiderolinkAPIConfig, { id: "a", spec });
  const request = { joinToken: "join", useGrpcTunnel: false, machineLabels };
  const [argument = ""] = joinConfigOf(state, request, 0).kernelArgs;
  return new Secret(new URL(argument.replace(/^[^=]*=/, "")).searchParams.get("jointoken") ?? "");
}

Deno.test("a new machine gets the labels of its token once, within the token's limits", async () => {
  await using fixture = await startFixture();
  const { state } = fixture;
  const annotations = { [ANNOTATION_MAX_USES]: "1" };
  await putResource(state, JoinToken, { id: "join", annotations, spec: {} });
  const joinToken = await labeledToken(state, { rack: "a" });
  await join(fixture, "boot-1", { joinToken });
  deepStrictEqual(peekResource(state, MachineLabel, ID)?.metadata.labels, { rack: "a" });
  strictEqual(peekResource(state, JoinTokenUsage, ID)?.spec.tokenId, "join");
  const machineId = ID.replace(/1$/, "2") as MachineId;
  await rejects(join(fixture, "other", { machineId, joinToken }), /used up/);
  await removeResource(state, MachineLabel, ID);
  fixture.isAlive = false;
  await join(fixture, "boot-2", { joinToken });
  strictEqual(peekResource(state, MachineLabel, ID), undefined);
});

Deno.test("a token's labels do not replace a user's, and must be usable", async () => {
  await using fixture = await startFixture();
  const { state } = fixture;
  await putResource(state, MachineLabel, { id: ID, labels: { rack: "b" }, spec: {} });
  await join(fixture, "boot-1", { joinToken: await labeledToken(state, { rack: "a" }) });
  deepStrictEqual(peekResource(state, MachineLabel, ID)?.metadata.labels, { rack: "b" });
  await rejects(labeledToken(state, { "omni.sidero.dev/cluster": "a" }), /reserved/);
  await rejects(labeledToken(state, { rack: "a,b" }), /"rack" must not contain/);
  // The token itself is short enough, but would push the join CA off the command line.
  await rejects(labeledToken(state, { rack: "a".repeat(600) }), /room for 1700; use fewer/);
  await rejects(labeledToken(state, { rack: "a".repeat(700) }), /fewer or shorter labels/);
});
