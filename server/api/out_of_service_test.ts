// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects } from "node:assert/strict";
import { instantMs } from "../../lib/cosi/resource.ts";
import {
  createResource,
  peekResource,
  putResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { DisruptionPurpose } from "../../proto/gen/batuta/disruption_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { startAuthTestServer } from "./testing_auth_server.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";

function specOf(reason: string, isReturning = false) {
  const outOfService = { reason, isReturning, author: "boss@example.org", since: { seconds: 1n } };
  return { spec: { purpose: DisruptionPurpose.DRAIN, ticket: "t", outOfService } };
}

Deno.test("a client cannot choose who has taken a machine out of service, or when", async () => {
  await using server = startAuthTestServer();
  await putResource(server.state, ClusterMachine, { id: ID, spec: {} });
  const ann = await server.as("ann@example.org", "Operator");
  const bob = await server.as("bob@example.org", "Operator");
  const startMs = Date.now();
  await rejects(createResource(ann.state, DisruptionRequest, ID, specOf(" ")), /must say why/);
  await rejects(createResource(ann.state, DisruptionRequest, ID, specOf("a\nb")), /one line/);
  await createResource(ann.state, DisruptionRequest, ID, specOf("fan"));
  const authors = [];
  for (const content of [specOf("fan", true), specOf("disk")]) {
    const stored = peekResource(server.state, DisruptionRequest, ID);
    ok(stored);
    await replaceResource(bob.state, DisruptionRequest, stored, content);
    const mark = peekResource(server.state, DisruptionRequest, ID)?.spec.outOfService;
    deepStrictEqual(mark?.since, stored.spec.outOfService?.since);
    ok(instantMs(mark?.since) >= startMs);
    authors.push(mark?.author);
  }
  deepStrictEqual(authors, ["ann@example.org", "bob@example.org"]);
});
