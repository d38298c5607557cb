// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { StateWriter } from "../../cosi/engine/state_writer.ts";
import { draftOf, newMetadata, putResource } from "../../cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { Controller } from "../../resources/system/controller.ts";
import { startAuthTestServer } from "./testing_auth_server.ts";
import { VERSIONS } from "./testing_rules.ts";

Deno.test("an apply without finalizers neither conflicts with controllers nor removes theirs", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  const { state } = server;
  const draft = (metadata: object) =>
    draftOf(Cluster, { ...newMetadata(Cluster, "a"), ...metadata }, { spec: VERSIONS });
  await putResource(state, Controller, { id: "Early", spec: {} });
  const read = await state.create(draft({ finalizers: ["Early", "of-a-client"] }));
  await new StateWriter({ state, name: "Late", onWrite() {} }).addFinalizer(read);
  await server.connect().state.update(draft({ version: read.metadata.version }));
  deepStrictEqual(state.peek(read.metadata)?.metadata.finalizers.toSorted(), ["Early", "Late"]);
});
