// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { codeOf } from "../../lib/base/errors.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import { Link, NodeUniqueToken } from "../../resources/link/link.ts";
import { MachineReadmission } from "../../resources/link/admission.ts";
import { Machine, MachineStatus } from "../../resources/machine/machine.ts";
import { createRemovals } from "./removals.ts";
import { startAuthTestServer } from "./testing_auth_server.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";

Deno.test("createRemovals() deletes the Link of a Machine, and ignores other types", async () => {
  const state = await openState({ store: openMemoryStore() });
  const removalOf = createRemovals(state);
  await putResource(state, Link, { id: ID, spec: {} });
  await putResource(state, Machine, { id: ID, spec: {} }, "somebody");
  strictEqual(removalOf(refOf(MachineStatus, ID)), undefined);
  strictEqual(removalOf({ ...refOf(Link, ID), namespace: "elsewhere" }), undefined);
  strictEqual(await removalOf(refOf(Machine, ID))?.begin(), true);
  strictEqual(peekResource(state, Link, ID)?.metadata.phase, "tearingDown");
  await removalOf(refOf(Machine, ID))?.finish(new AbortController().signal);
  strictEqual(peekResource(state, Link, ID), undefined);
  await state.close();
});

Deno.test("createRemovals() readmits a machine whose node token is deleted", async () => {
  const state = await openState({ store: openMemoryStore() });
  const removal = createRemovals(state)(refOf(NodeUniqueToken, ID));
  await rejects(
    async () => await removal?.begin(),
    (error) => codeOf(error) === "notFound",
  );
  await putResource(state, NodeUniqueToken, { id: ID, spec: { token: "{}" } }, "somebody");
  deepStrictEqual(await removal?.begin(), true);
  strictEqual(peekResource(state, MachineReadmission, ID)?.metadata.phase, "running");
  await state.close();
});

Deno.test("deleting a key through the API revokes the Kubernetes tokens that it issued", async () => {
  await using server = startAuthTestServer();
  const admin = await server.as("admin@example.org", "Admin");
  for (const verb of ["teardown", "destroy", "teardownAndDestroy"] as const) {
    const { keyId } = await server.as("ci", "Operator");
    await putResource(server.state, KubernetesToken, { id: verb, spec: { issuerKeyId: keyId } });
    await admin.state[verb](refOf(PublicKey, keyId));
    strictEqual(peekResource(server.state, KubernetesToken, verb), undefined, verb);
    strictEqual(
      peekResource(server.state, PublicKey, keyId)?.metadata.phase,
      verb === "teardown" ? "tearingDown" : undefined,
    );
  }
  await rejects(admin.state.destroy(refOf(PublicKey, "none")), (e) => codeOf(e) === "notFound");
});
