// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The real talosctl calls the machines of an adopted cluster directly, without the server.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { parse, stringify } from "yaml";
import { readMachineConfig } from "../../lab/machine_config.ts";
import { createResource } from "../../lib/cosi/typed.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { issueTalosClientCertificate } from "../../talos/config/secrets/certificates.ts";
import { hasProgram } from "../support/lab_server.ts";
import { ctl, startServerProcess } from "../support/server_process.ts";
import { adopt, startUnmanagedCluster } from "./unmanaged_cluster.ts";

async function askVersion(talosconfig: string, node: string): Promise<[boolean, string]> {
  const { success, stdout, stderr } = await new Deno.Command("talosctl", {
    args: ["--talosconfig", talosconfig, "-e", node, "-n", node, "version"],
  }).output();
  return [success, new TextDecoder().decode(success ? stdout : stderr)];
}

Deno.test(
  "a rotation of the Talos CA locks an old talosconfig out of every machine (needs talosctl)",
  {
    ignore: !hasProgram("talosctl", "version", "--client"),
  },
  async () => {
    await using server = await startServerProcess();
    await using site = await startUnmanagedCluster(server, {});
    await adopt(site, {});
    for (const node of site.addresses) {
      const [isAnswered, text] = await askVersion(site.talosconfigFile, node);
      ok(isAnswered, text);
    }

    const spec = { controlPlaneWatch: "0s" };
    await createResource(server.state, ClusterMaintenance, site.name, { spec });
    const [code, output] = await ctl(server, "cluster", "rotate", site.name, "talos-ca", "--yes");
    strictEqual(code, 0, output);

    // Both clients trust the new CA, and differ only in their own certificates.
    const { osCa } = readMachineConfig(site.configs()[0] ?? "").facts;
    ok(osCa?.key);
    const config = parse(site.talosconfig);
    const context = Object.assign(config.contexts[config.context], { ca: btoa(osCa.crt) });
    const old = site.file(stringify(config));
    const { crt, key } = await issueTalosClientCertificate({ crt: osCa.crt, key: osCa.key }, {
      roles: ["os:admin"],
      nowMs: Date.now() - 60_000,
    });
    Object.assign(context, { crt: btoa(crt), key: btoa(key) });
    const renewed = site.file(stringify(config));
    for (const node of site.addresses) {
      const answers = await Promise.all([old, renewed].map((file) => askVersion(file, node)));
      deepStrictEqual(answers.map(([isAnswered]) => isAnswered), [false, true], String(answers));
      match((await askVersion(site.talosconfigFile, node))[1], /signed by unknown authority/);
    }
    site.assertUndisturbed();
  },
);
