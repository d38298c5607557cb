// SPDX-License-Identifier: AGPL-3.0-or-later

/** Who may export a cluster, what an export records, and why a detach is refused. @module */

import assert from "node:assert/strict";
import { codeOf } from "../../lib/base/errors.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ClusterExportService } from "../../proto/gen/batuta/export_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { ClusterTaint } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachineConfig } from "../../resources/config/machine_config.ts";
import {
  ANNOTATION_MANAGED_BY_GITOPS,
  LABEL_CLUSTER,
  LABEL_INFRA_PROVIDER_ID,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { managerNameOf } from "../../resources/git_sources/managed.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { reportDetach } from "../../server/services/export/detach_report.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { type Connection, startSecured } from "../support/secured_server.ts";

const SPEC = { talosVersion: "1.12.11", kubernetesVersion: "1.34.1" };

function exportAs({ channel }: Connection, detach = false) {
  return Array.fromAsync(
    createClient(ClusterExportService, channel).export({ cluster: "c", detach }),
  );
}

const isDenied = (error: unknown) => codeOf(error) === "permissionDenied";

Deno.test("only an Admin exports a cluster, and the export taints it and is audited", async () => {
  await using server = await startSecured({
    talosVersions: [{ version: SPEC.talosVersion, kubernetes: [SPEC.kubernetesVersion] }],
  });
  await putResource(server.state, Cluster, { id: "c", spec: SPEC });
  await within(
    DEADLINE_MS,
    "it has secrets",
    () => peekResource(server.state, ClusterSecret, "c") !== undefined,
  );
  const admin = await server.as("root@example.org", "Admin");
  await assert.rejects(exportAs(await server.as("ann@example.org", "Operator")), isDenied);
  await assert.rejects(exportAs(admin, true), /endpoint is the server's load balancer/);
  assert.equal(peekResource(server.state, ClusterTaint, "c"), undefined);

  assert.match(JSON.stringify(await exportAs(admin)), /bootstraptoken/);
  assert.ok(peekResource(server.state, ClusterTaint, "c"));
  await within(DEADLINE_MS, "the export is audited", async () => {
    const parts = await Array.fromAsync(admin.management.readAuditLog({}));
    return parts.some(({ auditLog }) =>
      /(?=.*cluster_export)(?=.*root@example\.org)/.test(new TextDecoder().decode(auditLog))
    );
  });
});

Deno.test("auth.clusterExport forbids the export", async () => {
  await using server = await startSecured({ auth: { enabled: true, clusterExport: false } });
  await assert.rejects(exportAs(await server.as("root@example.org", "Admin")), isDenied);
});

Deno.test("reportDetach() names everything that would stop working", async () => {
  await using server = await startSecured();
  await server.stopControllers();
  const { state } = server;
  const kms = { endpoint: "grpc://[fdae:41e4:649b:9303::1]:8094" };
  const machine = {
    time: { servers: ["server"] },
    systemDiskEncryption: { state: { provider: "luks2", keys: [{ slot: 0, kms }] } },
  };
  const controlPlane = { endpoint: "https://[fdae:41e4:649b:9303::1]:10000" };
  const config = { version: "v1alpha1", machine, cluster: { controlPlane } };
  const data = new TextEncoder().encode(JSON.stringify(config));
  const annotations = { [ANNOTATION_MANAGED_BY_GITOPS]: managerNameOf("main") };
  await putResource(state, Cluster, { id: "c", spec: SPEC, annotations });
  await putResource(state, ClusterMachine, { id: "m", spec: {}, labels: { [LABEL_CLUSTER]: "c" } });
  await putResource(state, ClusterMachineConfig, { id: "m", spec: { data } });
  await putResource(state, Link, {
    id: "m",
    spec: {},
    labels: { [LABEL_INFRA_PROVIDER_ID]: "pve" },
  });
  const cluster = peekResource(state, Cluster, "c");
  assert.ok(cluster);
  const settings = {
    builtIn: ["server"],
    publicDiscovery: undefined,
    isOffline: true,
  };
  const { blockers } = await reportDetach(state, cluster, settings);
  const expected = [
    /load balancer/,
    /git source main/,
    /not rolled out/,
    /"pve"/,
    /KMS.*STATE/i,
    /only time server/,
  ];
  assert.equal(blockers.length, expected.length, blockers.join("\n"));
  expected.forEach((pattern, at) => assert.match(blockers[at] ?? "", pattern));
});
