// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A cluster of Talos Linux on a server that is switched to ALT Orchestra.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { findResource, replaceResource } from "../../lib/cosi/typed.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ANNOTATION_IMAGE_SOURCES, LABEL_CLUSTER } from "../../resources/labels.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { CLUSTER, DEADLINE_MS, isReady } from "../support/emulated_cluster.ts";
import { createResource, ctl, within } from "../support/server_process.ts";
import {
  bringUp,
  setVersion,
  type Site,
  startUpgradeSite,
  untilStatus,
} from "../support/talos_site.ts";

const IN_CLUSTER = { [LABEL_CLUSTER]: CLUSTER };
const PASSWORD = "factory-password";

async function switchToAlt({ server }: Site, factory: string): Promise<void> {
  await server.end("SIGTERM");
  const text = await Deno.readTextFile(server.configPath);
  const kubernetesVersions = ["1.34.1", "1.35.0"];
  const credentials = { username: "ann", password: PASSWORD, sendCredentials: true };
  await Deno.writeTextFile(
    server.configPath,
    `${text.replace(/^(?:imageFactory|talosVersions):.*$/gm, "")}
distribution: alt
imageFactory: ${
      JSON.stringify({ baseUrl: factory, pxeBaseUrl: factory, kubernetesVersions, ...credentials })
    }
`,
  );
  await server.start();
}

Deno.test("a cluster keeps its images until it is moved, and then upgrades to ALT Orchestra", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startUpgradeSite(cleanup, 1);
  const { server, state, machines: [machine] } = site;
  ok(machine);
  const until = (pattern: RegExp) =>
    within(
      DEADLINE_MS,
      String(pattern),
      async () => pattern.test(machine.config ?? "") && await isReady(state),
    );
  const extensions = ["siderolabs/iscsi-tools"];
  await createResource(state, ExtensionsConfiguration, "iscsi", { extensions }, IN_CLUSTER);
  await bringUp(site, 1);
  const { url } = cleanup.use(await startImageFactory({ distribution: "alt" }));
  await switchToAlt(site, url);
  const data = "machine: {nodeLabels: {after: restart}}";
  await createResource(state, ConfigPatch, "label", { data }, IN_CLUSTER);
  await until(/after: restart/);
  doesNotMatch(machine.config ?? "", /altlinux|alt-orchestra|RegistryAuthConfig/);
  ok(machine.config?.includes(`${new URL(server.factory.url).host}/metal-installer/`));

  // The server reads the Talos version of 11.1 from the release's installer.
  await within(
    DEADLINE_MS,
    "11.1 is offered",
    async () => await findResource(state, OfferedTalosVersion, "11.1") !== undefined,
  );
  await rejects(setVersion(site, "11.1"), /is a release of \S+, but the cluster uses/);
  const forged = { [ANNOTATION_IMAGE_SOURCES]: '{"factory":"http://127.0.0.1:1"}' };
  await rejects(setVersion(site, "1.12.11", forged), /must equal the server's image sources/);
  match(
    (await ctl(server, "cluster", "show", CLUSTER))[1],
    /Kubernetes registry: upstream's \(server: registry.altlinux.org\/p11\)$/m,
  );
  const [code, stdout] = await ctl(server, "cluster", "set", CLUSTER, "--update-images");
  strictEqual(code, 0, stdout);
  match(stdout, /\+ +image: registry.altlinux.org\/p11\/kubelet:v1.34.1/);
  await until(/p11\/kube-apiserver:v1.34.1/);
  match(machine.config ?? "", /endpoint: https:\/\/discovery.altlinux.space/);
  match(machine.config ?? "", new RegExp(`username: ann\npassword: ${PASSWORD}\n`));

  await setVersion(site, "11.1");
  await untilStatus(site, /^Done 11.1/);
  const { image, version, schematicText } = machine.disk.installation ?? {};
  ok(image?.startsWith(`${new URL(url).host}/alt-orchestra-metal-installer/`), String(image));
  strictEqual(version, "v1.13.9");
  match(schematicText ?? "", /alt-orchestra\/iscsi-tools/);

  const cluster = await findResource(state, Cluster, CLUSTER);
  ok(cluster);
  const spec = { ...cluster.spec, kubernetesVersion: "1.35.0" };
  await replaceResource(state, Cluster, cluster, { spec });
  await until(/kubelet:v1.35.0/);
  deepStrictEqual(
    machine.config?.match(/\S+:v1\.3\d\.\d/g)?.sort(),
    ["kube-apiserver", "kube-controller-manager", "kube-proxy", "kube-scheduler", "kubelet"]
      .map((name) => `registry.altlinux.org/p11/${name}:v1.35.0`),
  );
  const [, manifests] = await ctl(server, "cluster", "manifests", CLUSTER);
  match(manifests, /\+.* registry.altlinux.org\/p11\/kube-proxy:v1.35.0/);
  ok(![stdout, ...server.logLines].some((text) => text.includes(PASSWORD)));
});
