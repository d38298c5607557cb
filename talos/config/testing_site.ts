// SPDX-License-Identifier: AGPL-3.0-or-later

/** Site settings and configurations for tests. @module */

import { parseContract } from "./contract.ts";
import { generateManagedBase } from "./generate/managed.ts";
import { applyPatches } from "./patch/patch.ts";
import { insertSecrets } from "./secret_values.ts";
import { generateBundle } from "./secrets/bundle.ts";
import { createCa } from "./secrets/pki.ts";
import { PROXY_SECRET, type SiteSettings, withSite } from "./site.ts";

/** The secrets of {@linkcode exampleSite}. */
export const SITE_SECRETS = new Map([[PROXY_SECRET, { value: "zq9wk4%40secret", version: 1 }]]);

/** Makes a CA certificate, PEM. */
export async function exampleCa(): Promise<string> {
  return (await createCa({ kind: "ed25519", nowMs: Date.now(), organization: "site" })).crt;
}

/** A site that uses every setting. */
export async function exampleSite(): Promise<SiteSettings> {
  const mirror = { overridePath: true, skipFallback: true };
  return {
    caBundle: await exampleCa(),
    mirrors: [
      { ...mirror, registry: "ghcr.io", endpoints: ["https://harbor.example.org/v2/ghcr"] },
      { ...mirror, registry: "*", endpoints: ["http://192.0.2.1:5000"], overridePath: false },
    ],
    timeServers: ["192.0.2.1", "ntp.example.org"],
    proxy: {
      url: "http://proxy.example.org:3128",
      username: "site@corp",
      passwordRevision: "1",
      noProxy: [".example.org"],
      forServer: false,
    },
  };
}

let bundle: ReturnType<typeof generateBundle> | undefined;

/** The configuration of a control plane with these patches, the site settings and their secrets. */
export async function configAtSite(
  site: SiteSettings,
  version: string,
  ...patches: string[]
): Promise<string> {
  // This contract needs no RSA key.
  bundle ??= generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
  const contract = parseContract(version);
  const base = generateManagedBase({
    bundle: await bundle,
    clusterName: "site",
    endpoint: "https://api.example.net:6443",
    kubernetesVersion: "1.34.1",
    contract,
    machineType: "controlplane",
  }, { installDisk: "/dev/sda", installImage: "example.org/installer:v1" });
  return insertSecrets(withSite(applyPatches(base, patches), site, contract), SITE_SECRETS);
}
