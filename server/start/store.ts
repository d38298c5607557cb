// SPDX-License-Identifier: AGPL-3.0-or-later

/** Opens the configured state store: SQLite, etcd, Deno KV or memory. @module */

import { dirname, join } from "node:path";
import { openArchive } from "../../adapters/backups/archive.ts";
import { openFolderStore } from "../../adapters/backups/folder_store.ts";
import { systemClock } from "../../lib/base/clock.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { StateKeys } from "../../lib/cosi/store/codec.ts";
import { type EtcdStoreOptions, openEtcdStore } from "../../lib/cosi/store/etcd/store.ts";
import { CHILD_LEASE_SECONDS, superviseEtcd } from "../../lib/cosi/store/etcd/supervisor.ts";
import { openKvStore } from "../../lib/cosi/store/kv/store.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { openSqliteStore } from "../../lib/cosi/store/sqlite/store.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { closeAfter, type Store } from "../../lib/cosi/state/store.ts";
import { apiDirectoryOf } from "../config/api_url.ts";
import { refuseBoltFile } from "../config/bolt_file.ts";
import type { Config } from "../config/parse_config.ts";
import { readStateKeys } from "../config/state_key.ts";
import { saveServerBackup, serverFolderOf } from "../services/backups/server_backup.ts";
import { withDiskReserve } from "./etcd_reserve.ts";
import { requireStateOfUsedServer } from "./missing_state.ts";
import { type Image, openForUpgrade } from "./state_upgrade.ts";

/** The logger and callbacks of {@linkcode openStore}. */
export interface StoreContext {
  readonly log: Logger;
  /** Cancels the wait of a standby server. */
  readonly signal: AbortSignal;
  /** Stops the server when it can no longer write, for example after it lost leadership. */
  readonly fail: (error: unknown) => void;
  /** Called with the reason why this server is not the active one, then with `undefined`. */
  readonly onWait?: (reason: string | undefined) => void;
}

/**
 * Opens the store; with kind `etcd` it waits until this server is the active one.
 *
 * @throws CodedError naming what is wrong with the key or the store and what to do.
 */
export async function openStore(config: Config, context: StoreContext): Promise<Store> {
  const { state, machineStore } = config;
  const keys = readKeys(state.key);
  const file = stateFileOf(config);
  const local = state.kind === "etcd" ? state.etcd.child.dataDirectory : file?.path;
  if (local !== undefined) requireStateOfUsedServer(local, machineStore.path);
  if (file?.kind === "sqlite") {
    // Parents are not created, because a missing one suggests a wrong path or a missing mount. The
    // store reports a directory that is still missing.
    await Deno.mkdir(dirname(file.path), { mode: 0o700 }).catch(() => {});
    refuseBoltFile(file.path);
  }
  return await openForUpgrade(() => openKind(state, keys, context), {
    file,
    keys,
    log: context.log,
    backUpImage: config.serverBackup.interval === undefined
      ? undefined
      : (name, image) => backUpImage(config, name, image, context.signal),
  });
}

/** Writes to this host, so that an unreachable bucket cannot keep the server from starting. */
async function backUpImage(
  config: Config,
  name: string,
  { resources, stateFormat }: Image,
  signal: AbortSignal,
): Promise<string> {
  const { machineStore, serverBackup: { recoveryKeys } } = config;
  const home = machineStore.path === ":memory:"
    ? apiDirectoryOf(config)
    : dirname(machineStore.path);
  const folder = join(home, `state.${name}`);
  const archive = openArchive(openFolderStore(folder), { recoveryKeys, clock: systemClock });
  const state = createState({ store: openMemoryStore() }, resources);
  if ((await archive.list(serverFolderOf(state), signal)).length === 0) {
    const keys = readStateKeys(config.state.key);
    await saveServerBackup({ config, keys, state, stateFormat }, archive, signal);
  }
  return folder;
}

/** The file of the state; `undefined` where the state is not a file. */
export function stateFileOf(
  { state }: Config,
): { readonly kind: "sqlite" | "kv"; readonly path: string } | undefined {
  const { kind } = state;
  return kind === "sqlite" || kind === "kv" && /^(?!https?:)./.test(state.kv.path)
    ? { kind, path: state[kind].path }
    : undefined;
}

async function openKind(
  state: Config["state"],
  keys: StateKeys | undefined,
  context: StoreContext,
): Promise<Store> {
  switch (state.kind) {
    case "memory":
      return openMemoryStore();
    case "sqlite":
      return await openSqliteStore({ path: state.sqlite.path, keys });
    case "kv":
      return await openKvStore({ path: state.kv.path === "" ? undefined : state.kv.path, keys });
    case "etcd":
      return await openEtcd(state.etcd, keys, context);
  }
}

function readKeys(sources: Config["state"]["key"]): StateKeys | undefined {
  const { current, previous } = readStateKeys(sources);
  return current && { current: current.reveal(), previous: previous.map((key) => key.reveal()) };
}

async function openEtcd(
  { child, ...etcd }: Config["state"]["etcd"],
  keys: StateKeys | undefined,
  context: StoreContext,
): Promise<Store> {
  const { dataDirectory, binary } = child;
  if (dataDirectory === undefined) return await openExternalEtcd(etcd, keys, context);
  const { log, signal, fail } = context;
  const own = await superviseEtcd({ dataDirectory, binary, log, signal, onFailure: fail });
  try {
    const store = await openEtcdStore({
      endpoints: [own.endpoint],
      prefix: etcd.prefix,
      keys,
      identity: identity(),
      isAlone: true,
      leaseTtlSeconds: CHILD_LEASE_SECONDS,
      signal,
      ...waitReports(context, own.endpoint),
      onLost: fail,
    });
    return closeAfter(withDiskReserve(store, dataDirectory), own);
  } catch (error) {
    await own.close();
    throw error;
  }
}

/** Logs why this server waits for the leadership, once for each reason. */
function waitReports(
  { log, onWait }: StoreContext,
  address: string,
): Pick<EtcdStoreOptions, "onStandby" | "onLeaseRefused" | "onActive"> {
  let seen: string | undefined;
  const isNew = (reason: string): boolean => {
    onWait?.(reason);
    return seen !== (seen = reason);
  };
  return {
    onStandby(active) {
      const reason = `"${active}" is the active server`;
      if (isNew(`on standby: ${reason}`)) log.info("on standby", { reason });
    },
    onLeaseRefused(error) {
      const reason = "etcd refuses writes, so no server can take the lease";
      if (isNew(reason)) log.error(reason, { address, error });
    },
    onActive() {
      if (seen !== undefined) log.info("taking over as the active server after being on standby");
      onWait?.(undefined);
    },
  };
}

function identity(): string {
  return `${Deno.hostname()}/${Deno.pid}`;
}

async function openExternalEtcd(
  etcd: Omit<Config["state"]["etcd"], "child">,
  keys: StateKeys | undefined,
  context: StoreContext,
): Promise<Store> {
  const { log, signal, fail } = context;
  return await openEtcdStore({
    endpoints: etcd.endpoints,
    serverName: etcd.serverName,
    prefix: etcd.prefix,
    tls: {
      ca: etcd.certificateAuthority,
      cert: etcd.certificate,
      key: etcd.key,
    },
    keys,
    log,
    identity: identity(),
    signal,
    leaseTtlSeconds: Math.ceil(etcd.leaseTtl / 1000),
    compactEveryMs: etcd.compactionInterval,
    onCompactionError: (error) =>
      log.warn("failed to compact the etcd that stores the server's state", { error }),
    ...waitReports(context, etcd.endpoints.join()),
    onFollowing: () => log.info("standby has loaded the state and follows its changes"),
    onFollowError: (error) =>
      log.warn("standby has no current copy of the state; reading it again", { error }),
    onLost: fail,
  });
}
