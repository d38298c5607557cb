// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks the layers inside each top-level folder: a package imports only from lower layers, and
 * there are no import cycles. Type-only and dynamic imports count too.
 *
 * @module
 */

import type { Edge } from "./module_graph.ts";
import { type Finding, isGenerated, isTest } from "./tree.ts";

/** Stands for the files directly in a folder that the table does not name. */
const LOOSE = "*";

/** Stands for each subfolder that the table does not name. */
const OTHER_FOLDERS = "*/";

/** Layers from the lowest up. Each lists its packages: folders, files or {@linkcode LOOSE}. */
type Layers = readonly (readonly string[])[];

/** A package imports from itself and from lower layers, not from other packages of its layer. */
const LAYERS: Readonly<Record<string, Layers>> = {
  "lib/lang/": [[LOOSE], ["yaml/", "zstd/"], ["template/", "cel/", "config/", "sops/"]],
  // No loose files: only the public entry points are at the top.
  "lib/rpc/": [
    ["stream/"],
    ["http2/"],
    ["grpc/"],
    ["http1/", "channel_options.ts", "channel_probe.ts"],
    ["channel.ts", "server.ts"],
    ["client.ts"],
  ],
  "lib/cosi/": [
    ["resource.ts"],
    ["state/"],
    [LOOSE],
    ["engine/declaration.ts"],
    ["controller.ts"],
    ["collector.ts"],
    ["remote/", "store/", "engine/"],
  ],
  "lib/cosi/store/": [[LOOSE], ["sqlite/", "etcd/", "kv/"], ["stopped.ts"], [
    "backup/",
    "rotate_key.ts",
  ]],
  // No loose files: every file at the top is named.
  "link/": [
    ["addresses.ts", "peers.ts", "tunnel_net.ts", "net/bytes.ts", "system/"],
    // WireGuard reads the addresses of packets, and TCP reserves space for WireGuard's header.
    ["net/ipv6.ts"],
    ["wireguard/"],
    ["net/", "udp/", "logs/", "provision/"],
    ["grpc/", "peer_table.ts", "sntp/"],
    ["kernel/", "tun/"],
    ["device/"],
    ["tunnel/"],
    ["tunnel_worker.ts"],
  ],
  "controllers/": [
    "shared/",
    "machines/",
    "config/",
    "safety/",
    "rollout/",
    "kubernetes/",
    "clusters/",
    "lifecycle/",
    "fleet/",
    "catalogue.ts",
  ].map((group) => [group]),
  "controllers/config/": [[LOOSE], ["install/"], ["image/"], ["generate/", "maintenance/"]],
  // No loose files: every file at the top is named.
  "controllers/safety/": [
    ["timers.ts", "risk_decision.ts", "presets/", "network/"],
    ["evidence/"],
    ["guards/", "survey/"],
    ["etcd/", "config_risk/"],
    ["independence/"],
    ["risk/", "probes/", "problems/"],
  ],
  "controllers/rollout/": [
    ["gate/"],
    ["observer/"],
    ["verification/"],
    ["records/", "deadline/"],
    ["scheduling/", "rollback/", "drain/"],
    ["disruption/"],
    [LOOSE],
  ],
  "soulstack/": [["destiny/"], ["soul/", "ssh/"], ["hosts/"], ["keeper/"]],
  "soulstack/keeper/": [
    [LOOSE, "config/", "programs/"],
    ["ledger/"],
    ["store/", "vault/"],
    ["cluster/", "sources/"],
    ["backends.ts"],
    ["access/", "links/", "run_secrets.ts", "health_metrics.ts"],
    ["cloud/", "fleet.ts", "seal_key.ts"],
    ["hosts/", "errands/"],
    ["modules/", "stream/"],
    ["runs/"],
    ["incarnations/", "push/", "reaper/"],
    ["voyages/"],
    ["operations/", "start_fleet.ts"],
    ["api/"],
    ["serve.ts", "check.ts"],
  ],
  "soulstack/destiny/": [
    ["modules/", LOOSE],
    ["document/"],
    ["expression/"],
    ["input/"],
    ["source/"],
    ["state/"],
    ["plan/", "lint/"],
    ["cases/"],
  ],
  "soulstack/soul/": [["host/"], ["archive/", "backends/", "roles/"], ["modules/"], [LOOSE], [
    "daemon/",
  ]],
  "access/": [
    ["signature/", "policy/"],
    ["accounts/"],
    ["permissions/"],
    ["audit/"],
    ["sign_in/"],
    [
      "issuer/",
      "tokens/",
    ],
  ],
  "ui/": [["core/"], ["app/", "headlamp/", "keeper/", "manual/"]],
  "ui/keeper/": [["api/"], ["parts/"], ["input/"], ["runs/"], [
    "hosts/",
    "incarnations/",
    "schedules/",
    "cloud/",
    "audit/",
  ], [LOOSE]],
  "ui/core/": [
    ["text/", "connection/", "styles/"],
    ["fleet/"],
    ["hooks/"],
    ["parts/"],
    ["fleet/state_badge.tsx", "preview/steps.ts"],
    // A problem offers a revert, and the rest of the preview shows problems.
    ["preview/proposal.ts"],
    ["preview/propose.ts"],
    ["preview/documents.ts"],
    ["preview/operation.ts"],
    ["why/", "map/", "editor/", "frame/"],
    ["preview/"],
    ["operations/"],
    ["machines/", "root/"],
  ],
  "talos/": [["config/"], [LOOSE]],
  "cli/": [[LOOSE], ["ctl/", "soul/", "config/", "init/"], [
    "soulctl/",
    "check/",
    "bundle/",
    "serve_default.ts",
  ], [
    "apply/",
    "lab/",
    "keeper/",
    "serve.ts",
  ], [
    "program.ts",
    "serve_main.ts",
  ]],
  "server/view/": [
    ["subscription.ts", "filtered_view.ts"],
    ["derived_feed.ts", "preview/"],
    ["fleet/"],
    ["remedies/", "names/"],
    ["explain/"],
    ["progress/", "doctor/"],
    ["lists/"],
    [LOOSE],
  ],
  "server/services/": [["support/"], ["management/"], ["export/"], [OTHER_FOLDERS]],
  "server/machine_services/": [[OTHER_FOLDERS]],
  "server/": [
    ["config/", "orphans/"],
    ["seed/", "ui/"],
    ["join/"],
    ["sessions/", "api/"],
    ["proxy/", "view/", "machine_services/", "json_api/"],
    ["changes/", "restore/", "metrics/"],
    ["services/", "migrations/", "self_check/"],
    ["start/"],
    ["serve.ts"],
  ],
};

/** The package of a path inside its folder, and the package's layer; -1 if it has none. */
function findLayer(path: string, layers: Layers): { packageName: string; layer: number } {
  const isNamed = layers.some((packages) => packages.includes(path));
  const packageName = isNamed ? path : path.slice(0, path.indexOf("/") + 1) || LOOSE;
  const isOther = packageName.endsWith("/") && !layers.flat().includes(packageName);
  const entry = isOther ? OTHER_FOLDERS : packageName;
  return { packageName, layer: layers.findIndex((packages) => packages.includes(entry)) };
}

/** Whether a module is a test or a test helper, which may import from any layer. */
function servesTests(file: string): boolean {
  return isTest(file) || /\/testing(_\w+)?\.ts$/.test(file);
}

/** Finds imports from the same or a higher layer, and files that belong to no layer. */
export function findLayerViolations(edges: readonly Edge[]): Finding[] {
  const findings: Finding[] = [];
  const files = new Set(edges.flatMap(({ from, to }) => [from, to]));
  for (const [folder, layers] of Object.entries(LAYERS)) {
    const places = new Map(
      [...files]
        .filter((file) => file.startsWith(folder) && !servesTests(file))
        .map((file) => [file, findLayer(file.slice(folder.length), layers)]),
    );
    for (const [file, { layer }] of places) {
      if (layer >= 0) continue;
      const message = `is in no layer of "${folder}": move it into a package, ` +
        "or add its package to LAYERS in scripts/check_layers.ts";
      findings.push({ file, message });
    }
    for (const { from, to, line } of edges) {
      const source = places.get(from);
      const target = places.get(to);
      if (source === undefined || target === undefined || source.layer < 0) continue;
      if (source.packageName === target.packageName || target.layer < source.layer) continue;
      const where = target.layer === source.layer ? "beside" : "above";
      const message =
        `"${to}" is ${where} "${folder}${source.packageName}": move the shared code to a lower layer`;
      findings.push({ file: from, line, message });
    }
  }
  return findings;
}

/** Finds the imports that close an import cycle; removing them leaves no cycle. */
export function findCycles(edges: readonly Edge[]): Finding[] {
  const imports = Map.groupBy(edges.filter(({ from }) => !isGenerated(from)), ({ from }) => from);
  const findings: Finding[] = [];
  const seen = new Set<string>();
  const path: string[] = [];
  const visit = (file: string): void => {
    if (seen.has(file)) return;
    seen.add(file);
    path.push(file);
    for (const { to, line } of imports.get(file) ?? []) {
      const start = path.indexOf(to);
      if (start < 0) visit(to);
      else {
        const cycle = [...path.slice(start), to].join(" -> ");
        const message = `closes the import cycle ${cycle}: move the shared code to a new file`;
        findings.push({ file, line, message });
      }
    }
    path.pop();
  };
  for (const file of imports.keys()) visit(file);
  return findings;
}
