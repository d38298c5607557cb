// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Derives from the configuration which files, variables, programs and hosts the server may use.
 *
 * Every key with the syntax `path` is readable and every `bindAddress` can be opened, so a new key
 * of those kinds needs no change here. Writable directories and outgoing URLs are listed by hand.
 *
 * @module
 */

import { dirname, join, resolve } from "node:path";
import { formatHostPort, type HostPort } from "../../lib/lang/host_port.ts";
import { registryUrl } from "../../adapters/registry/reference.ts";
import { apiDirectoryOf } from "./api_url.ts";
import { DOCUMENT } from "./document.ts";
import { kubernetesProxyAddressOf } from "./kubernetes_proxy_section.ts";
import { releaseEndpoint, releaseRepositories } from "./kubernetes_releases_section.ts";
import { netbootDirectoryOf } from "./netboot_section.ts";
import type { Config } from "./parse_config.ts";
import { hostOfUrl } from "./permissions_section.ts";
import { registryDirectory } from "./registry_section.ts";

/** The permissions of a server, as Deno takes them for a worker. */
export interface ServerPermissions {
  readonly read: string[];
  readonly write: string[];
  readonly env: string[];
  readonly run: string[];
  /** `true` allows every host. */
  readonly net: string[] | true;
  readonly sys: ["hostname", "statfs"];
  /** Needed until the sockets and the network interface are open, and revoked then. */
  readonly ffi: boolean;
}

/** The facts about this host that the lists depend on. */
export interface PermissionHost {
  /** The value of `CREDENTIALS_DIRECTORY`, which systemd sets. */
  readonly credentialsDirectory: string | undefined;
  /** The files and directories from which the program loads its own code. */
  readonly programFiles: readonly string[];
  /** Follows symbolic links. */
  readonly realPathOf: (path: string) => string;
}

/** Variables that the runtime's own TLS, telemetry and Node.js modules read. */
export const RUNTIME_VARIABLES = ["DENO_*", "NODE_*", "OTEL_*", "SSL_CERT_*"];

/** The permissions that a server needs with this configuration. */
export function serverPermissionsOf(config: Config, host: PermissionHost): ServerPermissions {
  const { state, permissions: { allowedHosts } } = config;
  const keys = [state.key, ...state.key.previous];
  const credentials = keys.flatMap(({ credential }) =>
    credential && host.credentialsDirectory ? join(host.credentialsDirectory, credential) : []
  );
  const hasChild = state.kind === "etcd" && state.etcd.child.dataDirectory !== undefined;
  const write = writtenPaths(config, host);
  const named = valuesOf<string>(config, "path");
  const read = [...named, config.dictionaryPath, ...credentials, ...host.programFiles];
  return {
    read: outermost([...write, ...read.filter(isFile)]),
    write: outermost(write),
    env: unique([
      ...RUNTIME_VARIABLES,
      ...keys.flatMap(({ env, credential }) =>
        env ?? (credential && "CREDENTIALS_DIRECTORY") ?? []
      ),
      ...hasChild ? ["PATH"] : [],
    ]),
    // The shell stops etcd when the server is killed (`lib/base/child.ts`).
    run: hasChild ? ["sh"] : [],
    net: allowedHosts === undefined ||
      unique([
        ...listenAddresses(config),
        ...outgoingUrls(config).map(hostOfUrl),
        ...hasChild ? ["127.0.0.1"] : [],
        ...allowedHosts,
      ]),
    sys: ["hostname", "statfs"],
    ffi: config.wireguard.enabled || allowedHosts !== undefined && config.ntp.enabled,
  };
}

/** A database needs its whole directory, for its journal, its lock file and its backups. */
function writtenPaths(config: Config, { realPathOf }: PermissionHost): string[] {
  const { state, machineStore, auditPath, dictionaryPath, compression, etcdBackup } = config;
  const stateFile = { sqlite: state.sqlite.path, kv: state.kv.path, etcd: "", memory: "" };
  const databases = [stateFile[state.kind], machineStore.path, auditPath].filter(isFile);
  return [
    ...databases.flatMap((path) => [dirname(path), dirname(realPathOf(path))]),
    apiDirectoryOf(config),
    etcdBackup.folder,
    state.kind === "etcd" ? state.etcd.child.dataDirectory : undefined,
    compression.download ? dirname(dictionaryPath) : undefined,
    config.registry.enabled ? registryDirectory(config) : undefined,
    config.netboot.enabled ? netbootDirectoryOf(config) : undefined,
  ].filter((path) => path !== undefined);
}

function listenAddresses(config: Config): string[] {
  const { port } = config.wireguard;
  return [
    ...valuesOf<HostPort>(config, "host:port", /bindAddress$/),
    kubernetesProxyAddressOf(config),
    { host: "", port },
  ].flatMap(({ host, port }) =>
    (host === "" ? ["0.0.0.0", "::"] : [host]).map((host) => formatHostPort({ host, port }))
  );
}

function outgoingUrls(config: Config): string[] {
  const { state, auth, acme, compression, registry } = config;
  return [
    ...registry.offline ? [] : [config.factoryUrls.base, config.unpinnedImages.factory],
    ...registry.pullThrough.origins.map(({ host, url }) => url ?? registryUrl(host)),
    ...releaseRepositories(config).map(({ host }) => releaseEndpoint(config, host).url),
    ...config.discoveryServices,
    config.images.discoveryEndpoint,
    ...state.kind === "etcd" ? state.etcd.endpoints : [],
    state.kind === "kv" ? state.kv.path : "",
    acme.enabled ? acme.directoryUrl : "",
    compression.download ? compression.dictionaryUrl : "",
    auth.oidc.issuer ?? "",
    auth.saml.url ?? "",
  ].filter(isUrl);
}

/** The values of all keys with a syntax, as the schema describes them. */
function valuesOf<T>(config: Config, syntax: string, name = /./): T[] {
  const follow = (values: unknown[], key: string): unknown[] =>
    values.flatMap((value) => Reflect.get(Object(value), key.replace("[]", "")) ?? []);
  return DOCUMENT.describe("").filter((key) => key.syntax === syntax && name.test(key.path))
    .flatMap(({ path }) => path.split(".").reduce(follow, [config])) as T[];
}

function isUrl(text: string): boolean {
  return /^https?:\/\//.test(text);
}

function isFile(path: string): boolean {
  return path !== "" && path !== ":memory:" && !isUrl(path);
}

function unique(values: readonly string[]): string[] {
  return [...new Set(values)].sort();
}

/** Makes the paths absolute, and drops those that lie inside another one. */
function outermost(paths: readonly string[]): string[] {
  const all = unique(paths.map((path) => resolve(path)));
  return all.filter((path) => !all.some((other) => path.startsWith(`${other}/`)));
}
