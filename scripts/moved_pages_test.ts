// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { HELP_PATH, helpFile } from "../server/ui/files.ts";
import { manualFiles } from "./manual_site.ts";
import { MOVED_PAGES, pointerFiles } from "./moved_pages.ts";
import { ROOT } from "./tree.ts";

const DOCS = join(ROOT, "docs");

/** The files below `docs/` that releases name in messages, units, configurations and alert rules. */
const PRINTED = `README.md config.md keeper.md operations.md examples/cluster.yaml
  examples/workers.yaml install/containers.md operate/alerts.md reference/configuration.md
  soul-stack/keeper.md`.split(/\s+/);

/** The pages of the cluster manual that releases have served, by folder. */
const SERVED = {
  access: `audit-log kubectl roles security-model service-accounts talosctl tokens
    users-and-sso`,
  clusters: `adopt auto-repair autoscaling ca-rotation config-patches create delete discovery
    disk-encryption drains endpoint etcd-backups export exposed-services git import
    maintenance-windows manifests plan-and-apply release-channels risks rollouts scale
    secrets staged-upgrades storage templates terraform upgrade-kubernetes upgrade-talos`,
  install: `air-gapped client containers distributions high-availability packages requirements
    reverse-proxy several-servers site-settings time-server tls upgrade-batuta wireguard`,
  machines: `admission boot-media classes extensions installation join-tokens known-providers
    network-boot operations providers`,
  operate: `acceptance-test alerts change-address doctor headlamp json-api monitoring
    notifications performance scripting server-backup support-bundles troubleshooting
    usage web-interface`,
  reference: `annotations backup-format benchmarks cli configuration glossary input lab metrics
    omni-compatibility reason-codes resources statuses templates tested-with
    web-interface`,
  start: `coming-from-omni concepts first-cluster moving-from-omni quick-start`,
};

Deno.test("every file that a release names is still in the packages, or points to its successor", () => {
  const pointers = pointerFiles();
  const exists = (file: string): boolean => existsSync(join(DOCS, file));
  deepStrictEqual(PRINTED.filter((file) => !exists(file) && !pointers.has(file)), []);
  for (const [file, text] of pointers) {
    ok(!exists(file), `the pointer would replace ${file}`);
    ok(exists(join(dirname(file), /\]\(([^#)]+\.md)/.exec(text)?.[1] ?? "missing")), text);
  }
});

Deno.test("every page that a release has served is still served, or redirects to a section", () => {
  const files = manualFiles(DOCS);
  const served = Object.entries(SERVED)
    .flatMap(([folder, names]) => names.split(/\s+/).map((name) => `${folder}/${name}`));
  deepStrictEqual(served.filter((path) => !files.has(helpFile(path))), []);
  for (const [former, target] of Object.entries(MOVED_PAGES)) {
    const [path = "", id] = target.split("#");
    ok(String(files.get(helpFile(former))).includes(`url=${HELP_PATH}${target}"`), former);
    const page = String(files.get(helpFile(path)));
    ok(page.includes(id === undefined ? "<main>" : ` id="${id}"`), `${former} leads to ${target}`);
  }
});
