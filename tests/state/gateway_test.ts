// SPDX-License-Identifier: AGPL-3.0-or-later

// Restarts a server with accounts, and calls a cluster as soon as the Kubernetes proxy listens.

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { Tokens } from "../../access/issuer/tokens.ts";
import { tokenIdOf } from "../../access/signature/bearer.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { FORMAT } from "../../lib/cosi/store/format.ts";
import { openSqliteStore } from "../../lib/cosi/store/sqlite/store.ts";
import { removeResource } from "../../lib/cosi/typed.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import { createAuthorizer } from "../../server/api/authorizer.ts";
import { admitToken } from "../../server/proxy/kubernetes/admission.ts";
import { GATEWAY_TYPES } from "../../server/start/gateway.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { getToken, startCluster, startSecuredSite } from "../support/secured_cluster.ts";
import { startSecured } from "../support/secured_server.ts";
import { freeTcpPort, freeUdpPort } from "../support/ports.ts";

const KEY = new Uint8Array(32).fill(7);

/** Returns the cluster to which a token is admitted while only the gateway's types are loaded. */
async function admitEarly(path: string, token: string): Promise<string | undefined> {
  let cluster: string | undefined;
  const start = async (state: StateCore): Promise<void> => {
    const authorizer = createAuthorizer(CATALOGUE, { mode: "accounts" });
    await authorizer.run(state, AbortSignal.abort());
    const findPrincipal = (name: string) => authorizer.findPrincipal(name);
    const tokens = new Tokens({ state, clock: systemClock, issuerUrl: "", findPrincipal });
    cluster = admitToken(authorizer, tokens, tokenIdOf(token)).cluster;
  };
  const store = await openSqliteStore({ path, keys: { current: KEY } });
  await (await openState({ store, early: { types: GATEWAY_TYPES, format: FORMAT, start } }))
    .close();
  return cluster;
}

Deno.test("the first request after a restart reaches its cluster, unless it is revoked", async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  Deno.writeTextFileSync(`${home}/key`, KEY.toBase64(), { mode: 0o600 });
  const [port, path, join] = [freeUdpPort(), `${home}/state.sqlite`, `127.0.0.1:${freeTcpPort()}`];
  const { url: factory } = cleanup.use(await startImageFactory());
  const document = {
    machineApiAdvertisedUrl: `grpc://${join}`,
    kubernetesReleases: { discover: false },
    siderolink: { bindAddress: join, allowLocalAdvertised: true },
    wireguard: { mode: "user", port, advertisedEndpoint: `127.0.0.1:${port}` },
    api: { bindAddress: "127.0.0.1:0", tls: { enabled: true } },
    kubernetesProxy: { bindAddress: `127.0.0.1:${freeTcpPort()}` },
    state: { sqlite: { path }, key: { file: `${home}/key` } },
    machineStore: { path: `${home}/machines.sqlite` },
    imageFactory: { baseUrl: factory, pxeBaseUrl: factory },
  };
  const first = cleanup.use(await startSecuredSite(document));
  cleanup.use(await startCluster(first));
  const robot = await first.as("robot", "Admin");
  const [valid, revoked] = [await getToken(robot), await getToken(robot)];
  await removeResource(first.state, KubernetesToken, tokenIdOf(revoked.token));
  await first[Symbol.asyncDispose]();
  strictEqual(await admitEarly(path, valid.token), CLUSTER);

  const client = cleanup.use(Deno.createHttpClient({ caCerts: [first.caPem ?? ""] }));
  const statusOf = async ({ url, token }: typeof valid): Promise<number> => {
    const headers = { authorization: `Bearer ${token}` };
    const reply = await fetch(`${url}/api/v1/nodes`, { client, headers });
    await reply.text();
    return reply.status;
  };
  let statuses: Promise<number[]> | undefined;
  const info = (message: string): void => {
    if (message === "kubernetes proxy started") {
      statuses = Promise.all([valid, revoked].map(statusOf));
    }
    if (message === "state loaded") ok(statuses, "the proxy waited for the whole state");
  };
  cleanup.use(await startSecured(document, { ...silentLogger, info }));
  deepStrictEqual(await statuses, [200, 401]);
});
