// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the settings of a running machine that an adoption cannot carry over. @module */

import { SERVER_TUNNEL_ADDRESS } from "../../../lib/base/tunnel.ts";
import { mapStrings } from "../../../lib/lang/secret_references.ts";
import type { ConfigModel } from "../config_load.ts";
import { hostOf } from "../generate/input.ts";
import { isForbidden } from "../patch/forbidden.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { mainValue } from "./compare.ts";
import { type Edit, locationOf } from "./edits.ts";
import { isJoinDocument } from "./join_documents.ts";

/** Patches may set these, but the server needs one value for the whole cluster. */
const SHARED_SECRETS = ["cluster.etcd.ca", "cluster.aggregatorCA"];

/** Why no patch may make this edit, and what to do; `undefined` if a patch may make it. */
export function whyNoPatch(edit: Edit): string | undefined {
  const { kind, path } = edit;
  const location = locationOf(edit);
  const isManaged = isForbidden(kind) || SHARED_SECRETS.includes(location) ||
    path.some((_, index) => isForbidden(kind, path.slice(0, index + 1).join(".")));
  if (!isManaged) return undefined;
  if (location === "machine.type") {
    return 'machine.type must be "controlplane" or "worker"; change it, which needs a reboot';
  }
  if (path.at(-1) === "acceptedCAs") {
    return `${location} trusts a further CA; finish the CA rotation, or remove that CA`;
  }
  if (kind === "KubeEtcdEncryptionConfig" && path.length > 0) {
    return `${kind} must encrypt only Secrets, with one secretbox key named key2 or aescbc key ` +
      "named key1 that all control planes share, and optionally the provider identity; finish " +
      "the key rotation, and re-encrypt";
  }
  return `${location} is not the value that the server generates from the first control plane's ` +
    "secrets, name and endpoint; give all nodes the same value";
}

/** All string values of a configuration, with their locations. */
export function stringsOf(model: ConfigModel): [location: string, text: string][] {
  const found: [string, string][] = [];
  for (const { kind, value } of model) {
    mapStrings(value, (text, path) => {
      found.push([locationOf({ kind, path }), text]);
      return text;
    });
  }
  return found;
}

/** The volumes that only the KMS of the machine's present management server can open. */
export function findForeignKms(running: ConfigModel): string[] {
  const link = running.find(({ kind }) => kind === "SideroLinkConfig")?.value.apiUrl;
  const hosts = [SERVER_TUNNEL_ADDRESS, ...(typeof link === "string" ? [hostOf(link)] : [])];
  return stringsOf(running)
    .filter(([location, url]) => location.endsWith(".kms.endpoint") && hosts.includes(hostOf(url)))
    .map(([location]) =>
      `${location} is the KMS of the previous management server, so the disk might not open ` +
      "after a reboot; add another key, reboot twice, and remove this key"
    );
}

/** The tunnel's own setting wins. Talos writes `default` after `all`, which also sets it. */
const IPV6_SYSCTLS = ["siderolink", "default", "all"].map((name) =>
  `net.ipv6.conf.${name}.disable_ipv6`
);

/** The settings that leave the tunnel without its IPv6 address. */
export function findDisabledIpv6(
  { model, cmdline = "" }: { readonly model: ConfigModel; readonly cmdline?: string },
): string[] {
  const sysctls = new Map(
    [
      mainValue(model, "machine", "sysctls"),
      model.find(({ kind }) => kind === "SysctlConfig")?.value.params,
    ].flatMap((values) => values instanceof Map ? [...values] : [])
      .map(([name, value]) => [String(name).replaceAll("/", "."), value] as const),
  );
  const sysctl = IPV6_SYSCTLS.find((name) => sysctls.has(name));
  const findArgument = (pattern: RegExp): string | undefined =>
    cmdline.split(/\s+/).find((arg) => pattern.test(arg));
  // A sysctl of the configuration overrides the kernel's initial value.
  const argument = findArgument(/^ipv6\.disable=1$/) ??
    (sysctl === undefined &&
      findArgument(/^(?:ipv6|sysctl\.net\.ipv6\.conf\.(?:all|default))\.disable_ipv6=1$/));
  const problem = "turns IPv6 off, which the tunnel to the server needs, also on an IPv4 network";
  if (argument) return [`the kernel argument ${argument} ${problem}; remove it, and reboot`];
  if (sysctl === undefined || sysctls.get(sysctl) === "0") return [];
  return [`the sysctl ${sysctl} ${problem}; set it for single interfaces instead`];
}

/** Whether an installer is a distribution's plain one or an image factory's, on any mirror. */
export function isStockInstaller(image: string): boolean {
  const path =
    /(?:siderolabs|talos-systems|alt-orchestra)\/installer|installer[\w-]*\/[0-9a-f]{64}/;
  return new RegExp(`(?:${path.source})(?:[:@]|$)`).test(image);
}

/** The installer image that a configuration names, in either form; empty for none. */
export function installerOf(
  documents: readonly { readonly kind: string; readonly value: unknown }[],
): string {
  const valueOf = (wanted: string) => Object(documents.find(({ kind }) => kind === wanted)?.value);
  return String(
    valueOf("UnattendedInstallConfig").installer?.image ??
      valueOf(MAIN_KIND).machine?.install?.image ?? "",
  );
}

/** The settings that the server replaces without an effect on the running machine. */
export function findReplaced(running: ConfigModel, systemDisk: string): string[] {
  const install = (field: string) => mainValue(running, "machine", "install", field);
  const image = installerOf(running);
  const disk = install("disk") ?? systemDisk;
  const kinds = running.filter(isJoinDocument).map(({ kind }) => kind);
  const viaTunnel = stringsOf(running.filter((each) => !isJoinDocument(each)))
    .filter(([, text]) => hostOf(text) === SERVER_TUNNEL_ADDRESS);
  return [
    install("image") !== undefined &&
    "machine.install.image: the server names the installer, and keeps the extensions",
    image !== "" && !isStockInstaller(image) &&
    "the installer is a custom image: the node keeps its image, and without the setting " +
      "installer-image, a Talos upgrade waits until you acknowledge that it replaces it",
    (disk !== systemDisk || install("diskSelector") !== undefined) &&
    `machine.install.disk and diskSelector: the server uses the system disk, ${systemDisk}`,
    install("extensions") !== undefined &&
    "machine.install.extensions: dropped; upgrades take extensions from the image factory",
    running.some(({ kind }) => kind === "UnattendedInstallConfig") &&
    "UnattendedInstallConfig: dropped; the server installs machines itself",
    kinds.length > 0 && `${kinds.join(", ")}: replaced, so the node leaves the server they name`,
    ...viaTunnel.map(([location]) =>
      `${location}: kept, but its address in the tunnel will lead to this server`
    ),
  ].filter((note) => note !== false);
}

/** Talos loads its configuration from these sources again after a reset, with the old secrets. */
export function findBootConfig(
  { platform = "", cmdline = "" }: { readonly platform?: string; readonly cmdline?: string },
): string[] {
  const source = /(?:^|\s)talos\.config=(?!none(?:\s|$))\S/.test(cmdline)
    ? "the kernel argument talos.config"
    : !["", "metal", "container"].includes(platform) && `the user data of platform ${platform}`;
  if (source === false) return [];
  return [
    `if ${source} has the node's complete configuration, remove it there: after a reset, the ` +
    "node would load it again and rejoin the cluster",
  ];
}

/** Whether the configuration has the main document, which a machine in maintenance mode lacks. */
export function isComplete(model: ConfigModel): boolean {
  return model.some(({ kind }) => kind === MAIN_KIND);
}
