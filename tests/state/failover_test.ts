// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Kills the active server behind a load balancer during a Talos upgrade, and prints how long
// kubectl was unavailable. BATUTA_LEASE_TTL=5s measures that time with the default lease.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { existsSync } from "node:fs";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { generateKey } from "../../access/signature/new_key.ts";
import { openSigner } from "../../access/signature/signer.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { startMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import { HistoryService } from "../../proto/gen/batuta/history_pb.ts";
import { AuthService } from "../../proto/gen/omni/auth_pb.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { type Channel, createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { ConnectionParam } from "../../resources/link/join_config.ts";
import { ANN } from "../support/sign_in_server.ts";
import { hasProgram } from "../support/run_program.ts";
import { CLUSTER, DEADLINE_MS, isReady } from "../support/emulated_cluster.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";
import { bringUp, PACE, setVersion, untilStatus } from "../support/talos_site.ts";
import { LEASE_TTL, NEXT_VERSION, startFailoverSite } from "./failover_site.ts";

type Site = Awaited<ReturnType<typeof startFailoverSite>>;

const KUBECTL = "kubectl --kubeconfig kubeconfig --request-timeout=3s get nodes";

/** Logs in as the CLI does: with a new key that the user confirms in the browser. */
async function logIn({ ports, caPem }: Site, browser: TestBrowser): Promise<Channel> {
  const key = await generateKey({ name: "test", email: ANN, lifetimeMs: 3_600_000 });
  const channel = createChannel({
    dial: async (signal) =>
      wrapTlsClient(await dialTcp({ hostname: "127.0.0.1", port: ports.api, signal }), {
        ca: caPem,
        serverName: "localhost",
      }),
    authority: `127.0.0.1:${ports.api}`,
    sign: (await openSigner(ANN, key.privateKey)).sign,
  });
  const { loginUrl } = await createClient(AuthService, channel).registerPublicKey({
    publicKey: { pgpData: new TextEncoder().encode(key.publicKey) },
    identity: { email: ANN },
  });
  await browser.answer(loginUrl);
  return channel;
}

function untilKubectlWorks({ terminal }: Site): Promise<void> {
  return within(DEADLINE_MS, "kubectl works", async () => {
    const { code } = await terminal.start(KUBECTL).ended;
    if (code !== 0) await systemClock.sleep(1_000);
    return code === 0;
  });
}

Deno.test({
  name:
    "an upgrade, events, kubeconfigs and sign-ins survive a failover (needs etcd, kubectl and nginx)",
  ignore: !["etcd", "kubectl", "nginx", "curl"].every(hasProgram) ||
    !existsSync("/usr/lib/nginx/modules/ngx_stream_module.so"),
  fn: async () => {
    await using cleanup = new AsyncDisposableStack();
    const site = await startFailoverSite(cleanup);
    const ann = cleanup.use(new TestBrowser(site));
    await ann.useLink(await site.active.sees(/https:\S+#link=\S+(?=\n)/), ANN);
    const channel = cleanup.adopt(await logIn(site, ann), (open) => open.close());
    const [state, world] = [createRemoteState(channel), createWorld()];
    // These arguments have the join CA, with which the standby must serve too.
    const [connection] = await findResources(state, ConnectionParam);
    const options = { kernelArgs: connection?.spec.args ?? "", bindAddress: "127.0.0.1" };
    const machines = [1, 2, 3].map(() => {
      const machine = startMachine({ ...options, world, pace: PACE });
      return cleanup.use(Object.assign(machine, { [Symbol.asyncDispose]: () => machine.close() }));
    });
    const versions = () => machines.map((machine) => machine.view().version.slice(1));
    await bringUp({ state, machines, world }, 1);
    const { kubeconfig } = await createClient(ManagementService, channel)
      .kubeconfig({ grantType: "token" }, { metadata: { context: CLUSTER } });
    await Deno.writeFile(`${site.home}/kubeconfig`, kubeconfig, { mode: 0o600 });
    await untilKubectlWorks(site);

    // The control plane is upgraded first. The server dies as the first worker goes down.
    let killed: { readonly atMs: number; readonly versions: string[] } | undefined;
    for (const worker of machines.slice(1)) {
      cleanup.defer(worker.onChange(() => {
        if (killed !== undefined || worker.view().stage === "running") return;
        killed = { atMs: performance.now(), versions: versions() };
        site.active.kill();
      }));
    }
    await setVersion({ state }, NEXT_VERSION);
    await within(DEADLINE_MS, "a worker is being upgraded", () => killed !== undefined);
    ok(killed);
    deepStrictEqual(killed.versions, [NEXT_VERSION, TALOS_VERSION, TALOS_VERSION]);
    await site.active.ended;
    const { atMs } = killed;
    const report = (event: string): void =>
      console.log(`${event} ${Math.round((performance.now() - atMs) / 1000)} s after the kill`);
    await site.standby.sees(/"msg":"server started"/);
    report(`with a lease of ${LEASE_TTL}, the standby served`);
    await untilKubectlWorks(site);
    report("kubectl worked again");

    strictEqual((await ann.view()).person?.role, "Admin");
    const later = cleanup.use(new TestBrowser(site));
    await later.signIn(ANN);
    strictEqual((await later.view()).person?.role, "Admin");
    await within(
      2 * DEADLINE_MS,
      "all machines are upgraded",
      () => versions().every((version) => version === NEXT_VERSION),
    );
    await untilStatus({ state }, new RegExp(`^Done ${NEXT_VERSION}`));
    await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
    report("the upgrade ended");
    const story = async (): Promise<string[]> =>
      (await createClient(HistoryService, channel).listEvents({ cluster: CLUSTER })).events
        .map(({ reason }) => reason).filter((reason) => /^Upgrade(Started|Finished)/.test(reason));
    await within(DEADLINE_MS, "its end is an event", async () => (await story()).length > 1);
    deepStrictEqual(await story(), ["UpgradeFinished", "UpgradeStarted"]);
    match(await site.terminal.run(`${KUBECTL} --request-timeout=2m`), /(?: Ready [^]*){3}/);
  },
});
