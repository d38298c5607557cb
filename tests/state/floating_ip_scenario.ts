// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The scenario of `floating_ip_test.ts`. It runs in the gateway's network namespace, with etcd, a
 * machine and the client. Its arguments are the namespaces of the two servers.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { longestGapMs } from "../bench/failover_fleet.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  startTestMachine,
} from "../support/emulated_cluster.ts";
import { readExampleFile, replaceTexts } from "../support/manual_pages.ts";
import { BATUTA } from "../support/program.ts";
import { type ServerProcess, startServerProcess, within } from "../support/server_process.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { openTerminal, type Started, type Terminal } from "../support/terminal.ts";
import { LEASE_TTL } from "./failover_site.ts";

const FLOATING = "192.0.2.10";
const GATEWAY = "192.0.2.1";
const MACHINE = "198.51.100.1";
const ETCD = `http://${GATEWAY}:2379`;

async function connectHosts({ run }: Terminal, hosts: readonly string[]): Promise<void> {
  // This fails outside the test's namespace, before anything is changed.
  await run("ip link show bv1");
  await run("ip link add name lan up type bridge");
  await run(`ip addr add ${GATEWAY}/24 dev lan`);
  await run(`ip addr add ${MACHINE}/32 dev lo`);
  for (const [index, host] of hosts.entries()) {
    await run(`ip link set bv${index + 1} master lan`);
    await run(`ip -n ${host} addr flush dev out`);
    await run(`ip -n ${host} addr add 192.0.2.${11 + index}/24 dev out`);
    await run(`ip -n ${host} route add default via ${GATEWAY}`);
  }
  // As behind NAT, the machine receives only from the address and port that it has sent to.
  await run(`iptables -A INPUT -d ${MACHINE} -p udp -m conntrack ! --ctstate ESTABLISHED -j DROP`);
}

/** Creates a cluster with a server in this namespace, which has the floating address meanwhile. */
async function prepareState(
  cleanup: AsyncDisposableStack,
  { run }: Terminal,
): Promise<[ServerProcess, string]> {
  await run(`ip addr add ${FLOATING}/32 dev lo`);
  await run("ip rule add priority 2 table local");
  await run("ip rule del priority 0");
  await run("ip rule add priority 1 ipproto udp sport 50180 table 80");
  await run(`ip route add local ${MACHINE} dev lo src ${FLOATING} table 80`);
  const server = cleanup.use(
    await startServerProcess({
      store: () => `kind: etcd, etcd: {endpoints: ["${ETCD}"], leaseTtl: ${LEASE_TTL}}`,
      settings: {
        wireguard: { mode: "user", advertisedEndpoint: `${FLOATING}:50180` },
        kubernetesProxy: { bindAddress: "0.0.0.0:8095" },
      },
      prepare: async (directory) => {
        const path = `${directory}/batuta.yaml`;
        const api = { "api: {": `api: {advertisedUrl: "http://${FLOATING}", ` };
        await Deno.writeTextFile(path, replaceTexts(await Deno.readTextFile(path), api));
      },
    }),
  );
  const machine = cleanup.use(startTestMachine(server, undefined, { bindAddress: MACHINE }));
  await createCluster(server.state, [machine.uuid]);
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(server.state));
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: server.apiPort, signal }),
    authority: `127.0.0.1:${server.apiPort}`,
  });
  const { kubeconfig } = await createClient(ManagementService, channel)
    .kubeconfig({ grantType: "token" }, { metadata: { context: CLUSTER } })
    .finally(() => channel.close());
  await server.end("SIGTERM");
  await run(`ip addr del ${FLOATING}/32 dev lo`);
  return [server, new TextDecoder().decode(kubeconfig)];
}

async function main([one, two]: readonly string[]): Promise<void> {
  ok(one && two);
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const terminal = openTerminal(home);
  await connectHosts(terminal, [one, two]);
  await cleanup.use(
    terminal.start(`etcd --listen-client-urls=${ETCD} --advertise-client-urls=${ETCD}`),
  )
    .sees(/ready to serve client requests/);
  const [{ configPath, stateKey }, kubeconfig] = await prepareState(cleanup, terminal);
  // Drops the machine's initiations, so only a server that reaches the machine restores the tunnel.
  await terminal.run(`iptables -A OUTPUT -s ${MACHINE} -p udp -m length --length 176 -j DROP`);

  const { start } = openTerminal(home, { BATUTA_STATE_KEY: stateKey });
  const serve = (host: string): Started =>
    cleanup.use(start(`ip netns exec ${host} ${BATUTA.join(" ")} serve --config ${configPath}`));
  const example = readExampleFile("failover/keepalived.conf");
  Deno.writeTextFileSync(`${home}/keepalived.conf`, replaceTexts(example, { eth0: "out" }));
  for (const host of [one, two]) {
    const files = `-f ${home}/keepalived.conf -p ${home}/${host}.pid -r ${home}/${host}.vrrp.pid`;
    cleanup.use(
      start(`ip netns exec ${host} keepalived --dont-fork --vrrp --no-syslog -l ${files}`),
    );
  }
  let active = serve(one);
  await active.sees(/"msg":"server started"/);
  await longestGapMs(kubeconfig, AbortSignal.abort());
  for (const [event, host] of [["handover", two], ["crash", one]] as const) {
    const standby = serve(host);
    await standby.sees(/standby has loaded the state/);
    const done = new AbortController();
    const gapMs = longestGapMs(kubeconfig, done.signal);
    if (event === "crash") active.kill();
    await active[Symbol.asyncDispose]();
    done.abort();
    console.log(`${event} with a lease of ${LEASE_TTL}: down for ${Math.round(await gapMs)} ms`);
    await standby.sees(/"msg":"server started"/);
    active = standby;
  }
}

if (import.meta.main) await main(Deno.args);
