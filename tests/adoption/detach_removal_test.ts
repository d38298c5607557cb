// SPDX-License-Identifier: AGPL-3.0-or-later

/** The client's side of ending an import or a detach, while other users change the cluster. @module */

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { executeAbort, planAbort } from "../../cli/ctl/adoption/abort.ts";
import type { FoundNodes } from "../../cli/ctl/adoption/nodes.ts";
import { type Adoption, writeResources } from "../../cli/ctl/adoption/resources.ts";
import { type AdoptingServer, findTarget } from "../../cli/ctl/adoption/server.ts";
import { tearDownWithoutReset } from "../../cli/ctl/cluster/detach_removal.ts";
import { runClusterLock } from "../../cli/ctl/cluster/lock.ts";
import { exportCluster } from "../../cli/ctl/export/export.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { writeYaml } from "../../lib/lang/yaml/write.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_CLUSTER_DETACH,
  ANNOTATION_FOR_MACHINES,
  ANNOTATION_IMPORT_IN_PROGRESS,
  LABEL_CLUSTER,
} from "../../resources/labels.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { Link } from "../../resources/link/link.ts";
import { type AuthTestServer, startAuthTestServer } from "../../server/api/testing_auth_server.ts";
import { LOCKED, MACHINE, VERSIONS } from "../../server/api/testing_rules.ts";
import { createSecretService } from "../../server/services/secrets/service.ts";

const IMPORTING = { ...LOCKED, [ANNOTATION_IMPORT_IN_PROGRESS]: "" };
const DETACHING = { ...LOCKED, [ANNOTATION_CLUSTER_DETACH]: "" };
const NODE = "0a000000-0000-4000-8000-0000000000aa";

function annotate({ state }: AuthTestServer, annotations: Record<string, string>): Promise<void> {
  return putResource(state, Cluster, { id: "a", spec: VERSIONS, annotations });
}

/** An abort lists the cluster's secrets, to delete those of the adoption. It plans none. */
function startServerWithSecrets(): AuthTestServer {
  const changeSets = { planHidden: () => Promise.reject(new Error("no plan is expected")) };
  return startAuthTestServer({
    mode: "loopback",
    extend: (policy, parts) => ({
      policy,
      services: [createSecretService({ ...parts, changeSets, book: { add: () => {} } })],
    }),
  });
}

function metadataOf({ state }: AuthTestServer) {
  return peekResource(state, Cluster, "a")?.metadata;
}

/** Plans the abort for one node without join documents, and returns the function that executes it. */
async function planAbortOn(server: AuthTestServer): Promise<() => Promise<void>> {
  const client: AdoptingServer = { ...server.connect(), say: () => {}, untilMs: 0 };
  const found = { nodes: [{ id: NODE, config: "" }], failures: [] } as unknown as FoundNodes;
  const plan = await planAbort(client, found, await findTarget(client.state, found.nodes, "a"));
  return () => executeAbort(client, plan);
}

Deno.test("an adoption and its abort stop if the cluster is unlocked while the user confirms", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  await annotate(server, IMPORTING);
  const abort = await planAbortOn(server);
  await annotate(server, {});
  await rejects(abort(), /was unlocked in the meantime/);
  strictEqual(metadataOf(server)?.phase, "running");
  await rejects(writeResources(server.connect().state, { name: "a" } as Adoption), /meantime/);
});

Deno.test("an abort keeps the machines that the token of an earlier cluster admits", async () => {
  for (const isReused of [false, true]) {
    await using server = startServerWithSecrets();
    const { state } = server;
    const annotations = { [ANNOTATION_FOR_MACHINES]: isReused ? `${MACHINE},${NODE}` : MACHINE };
    await putResource(state, JoinToken, { id: "token", spec: { name: "adopt-a" }, annotations });
    await putResource(state, Link, { id: MACHINE, spec: {} });
    if (isReused) {
      const labels = { [LABEL_CLUSTER]: "b" };
      await putResource(state, MachineSetNode, { id: MACHINE, spec: {}, labels });
    }
    await (await planAbortOn(server))();
    strictEqual(peekResource(state, Link, MACHINE)?.metadata.phase, "running");
  }
});

Deno.test("an abort or a detach does not delete a cluster that is unlocked just before", async () => {
  for (const annotations of [IMPORTING, DETACHING]) {
    await using server = startAuthTestServer({ mode: "loopback" });
    await annotate(server, annotations);
    const remote = server.connect().state;
    const overtaken: State = {
      ...remote,
      update: (...args) => annotate(server, {}).then(() => remote.update(...args)),
    };
    await rejects(tearDownWithoutReset(overtaken, "a"), /Cannot update/);
    await rejects(tearDownWithoutReset(remote, "a"), /was unlocked in the meantime/);
    strictEqual(metadataOf(server)?.phase, "running");
  }
});

Deno.test("the deletion by an abort or a detach can be repeated, and is audited as a teardown", async () => {
  await using server = startAuthTestServer();
  await annotate(server, DETACHING);
  const { state } = await server.as("ann@example.org", "Operator");
  await tearDownWithoutReset(state, "a");
  await tearDownWithoutReset(state, "a");
  strictEqual(metadataOf(server)?.phase, "tearingDown");
  deepStrictEqual(server.events.map(({ type }) => type), ["teardown"]);
});

/** Repeats the detach of cluster "a", with a directory that has only this index. */
async function repeatDetach(server: AuthTestServer, index?: object, dryRun = false): Promise<void> {
  const to = await Deno.makeTempDir();
  try {
    if (index) await Deno.writeTextFile(`${to}/export.yaml`, writeYaml({ cluster: "a", ...index }));
    const client = { ...server.connect(), say: () => {}, untilMs: 0 };
    await exportCluster(client, "a", { to, detach: true, dryRun, yes: true, timeout: "" });
  } finally {
    await Deno.remove(to, { recursive: true });
  }
}

Deno.test("a detach deletes the join token of the adoption, unless another machine may need it", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  const { state } = server;
  const index = { detach: true, machines: [{ uuid: NODE }] };
  const isKept = async (machines: string, dryRun = false): Promise<boolean> => {
    const annotations = { [ANNOTATION_FOR_MACHINES]: machines };
    await putResource(state, JoinToken, { id: "token", spec: { name: "adopt-a" }, annotations });
    await repeatDetach(server, index, dryRun);
    return peekResource(state, JoinToken, "token") !== undefined;
  };
  strictEqual(await isKept(NODE, true), true, "a dry run");
  strictEqual(await isKept(MACHINE), true, "the token of other machines");
  strictEqual(await isKept(`${MACHINE},${NODE}`), false);
  await putResource(state, Link, { id: MACHINE, spec: {} });
  strictEqual(await isKept(`${MACHINE},${NODE}`), true, "a former member is still registered");
});

Deno.test("a detach reports no success for a directory without the export", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  await annotate(server, DETACHING);
  await tearDownWithoutReset(server.connect().state, "a");
  await rejects(repeatDetach(server), /is being removed.*with the same --to/);
});

Deno.test("a refused unlock --accept-changes leaves no consent for a later unlock", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  await annotate(server, IMPORTING);
  const options = { endpoint: `http://127.0.0.1:${server.port}`, acceptChanges: true };
  await rejects(runClusterLock("a", false, options), /has not finished/);
  deepStrictEqual({ ...metadataOf(server)?.annotations }, IMPORTING);
});
