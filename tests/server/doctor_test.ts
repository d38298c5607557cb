// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Runs the commands that the doctor prints for a neglected server, until it finds nothing.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import {
  ClusterDnsStatus,
  ClusterIndependence,
  verdictOf,
} from "../../resources/risk/independence.ts";
import { hasMinio, startMinio } from "../support/backup_site.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import {
  ctl,
  JOIN_TOKEN,
  listResources,
  TALOS_VERSION,
  within,
} from "../support/server_process.ts";
import { batutaIn, makeHome } from "../support/sign_in_server.ts";
import { startSite } from "../support/site.ts";
import { approveRisk } from "../support/approve_risk.ts";

interface Finding {
  readonly code: string;
  readonly commands: readonly string[];
}

const TYPO = "maxPodz";

Deno.test(
  "the doctor's commands clear its findings (needs MinIO)",
  { ignore: !hasMinio() },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const home = await makeHome(cleanup);
    const { bucket } = cleanup.use(await startMinio());
    const { server, state, machines, world } = await startSite(cleanup, 3, {
      versions: { [TALOS_VERSION]: ["1.34.1"], "1.13.9": ["1.34.1"], "1.14.0": ["1.34.1"] },
      settings: {
        // The doctor reports what these site policies leave to each cluster.
        etcdBackup: { folder: `${home}/backups`, defaultInterval: "0s" },
        risks: { deletionProtection: false, bootWithoutServer: false },
      },
    });
    const ids = machines.map(({ uuid }) => uuid);
    for (const id of ids) await untilInventoried(state, id);
    await createCluster(state, ids.slice(0, 2));
    await putResource(state, ClusterMaintenance, {
      id: CLUSTER,
      spec: { controlPlaneWatch: "0s" },
    });
    const untilTypos = (count: number) =>
      within(
        DEADLINE_MS,
        `${count} machines have the typo`,
        async () =>
          (await listResources(state, ClusterMachineConfigStatus))
              .filter(({ spec }) => spec.redactedCurrentMachineConfig.includes(TYPO)).length ===
            count &&
          await isReady(state),
      );
    await untilTypos(0);
    await within(
      DEADLINE_MS,
      "CoreDNS runs on both nodes",
      async () => (await findResource(state, ClusterDnsStatus, CLUSTER))?.spec.wasSpread === true,
    );
    const data = `machine:\n  kubelet:\n    extraConfig:\n      ${TYPO}: 200\n`;
    await putResource(state, ConfigPatch, {
      id: "pods",
      labels: { [LABEL_CLUSTER]: CLUSTER },
      spec: { data },
    });
    await approveRisk(server);
    await untilTypos(2);
    const name = (await findResource(state, JoinToken, JOIN_TOKEN))?.spec.name ?? "";
    const expirationTime = timestampFromMs(Date.now() + 86_400_000);
    await putResource(state, JoinToken, { id: JOIN_TOKEN, spec: { name, expirationTime } });
    strictEqual((await ctl(server, "backup", "create", "--server"))[0], 0);

    await Deno.writeTextFile(`${home}/editor`, `#!/bin/sh\nsed -i s/${TYPO}/maxPods/ "$1"\n`, {
      mode: 0o700,
    });
    const batuta = batutaIn(cleanup, home, {
      AWS_ACCESS_KEY_ID: bucket.accessKeyId,
      AWS_SECRET_ACCESS_KEY: bucket.secretAccessKey,
      BATUTA_TERMINAL_PROMPT: "0",
      EDITOR: `${home}/editor`,
      VISUAL: `${home}/editor`,
    });
    const receiver = cleanup.use(
      Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, () => new Response()),
    );
    const run = async (line: string): Promise<void> => {
      const values: Record<string, string> = {
        BUCKET: bucket.bucket,
        URL: line.includes("webhook") ? `http://127.0.0.1:${receiver.addr.port}` : bucket.endpoint,
      };
      const words = line.split(" ").slice(1).map((word) => values[word] ?? word);
      if (words[0] === "ctl") words.push("--endpoint", `http://127.0.0.1:${server.apiPort}`);
      const { code, out, errors } = await batuta(...words).ended;
      strictEqual(code, 0, `${line}\n${out}${errors}`);
    };
    const [code, json] = await ctl(server, "doctor", "-o", "json");
    const findings: Finding[] = JSON.parse(json).findings;
    deepStrictEqual([code, ...new Set(findings.map(({ code }) => code))], [
      1,
      ...[
        "BackupOnStateDisk",
        "CredentialExpiring",
        "EtcdBackupOutdated",
        "NotificationTargetMissing",
      ],
      ...[
        "UnusableConfigValue",
        "BootWaitsForTime",
        "EvenControlPlaneCount",
      ],
      ...["DeletionProtectionOff", "VersionUnsupported"],
    ]);
    const lines = [...new Set(findings.flatMap(({ commands }) => commands))];
    const isLocal = (line: string): boolean => line.startsWith("batuta configure");
    for (const line of lines.filter(isLocal)) await run(line);
    await server.end("SIGTERM");
    await server.start();
    await within(
      DEADLINE_MS,
      "the machines are back",
      async () => (await ctl(server, "backup", "create"))[0] === 0,
    );
    for (
      const line of lines.filter((line) => !isLocal(line))
    ) {
      await run(line);
      if (line.includes("patch edit")) await untilTypos(0);
    }
    await within(DEADLINE_MS, "the cluster boots without the server", async () => {
      const [independence] = await listResources(state, ClusterIndependence);
      return verdictOf(independence?.spec) === "yes";
    });
    // The upgrade's last drain can leave both CoreDNS replicas on one node.
    const { pods } = world.cluster([...world.clusters().keys()].find(Boolean) ?? "");
    const replicas = pods.list().filter(({ workload }) => workload === "coredns");
    if (new Set(replicas.map(({ node }) => node)).size === 1) {
      await within(DEADLINE_MS, "a replica is named", async () => {
        const [, pod] = /delete pod (\S+)/.exec((await ctl(server, "doctor"))[1]) ?? [];
        return pod !== undefined && pods.evict("kube-system", pod).kind === "evicted";
      });
    }
    await within(
      2 * DEADLINE_MS,
      "the server has seen the replicas on two nodes",
      async () => (await findResource(state, ClusterDnsStatus, CLUSTER))?.spec.sharedNode === "",
    );
    const [last, text] = await ctl(server, "doctor");
    match(text, /^No findings\n/);
    match(text, /^Boots without the server: yes \(one\)/m);
    strictEqual(last, 0);
  },
);
