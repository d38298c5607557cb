// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta state restore`: from a backup that the server wrote, or from a directory. @module */

import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { DecryptionKey } from "../adapters/backups/format.ts";
import { CodedError } from "../lib/base/errors.ts";
import { readKeyFile } from "../lib/base/text_file.ts";
import type { StateFiles } from "../lib/cosi/store/backup/back_up.ts";
import type { KeyAccess } from "../lib/cosi/store/backup/check_state.ts";
import type { Config } from "../server/config/parse_config.ts";
import type { OpenedBackup } from "../server/restore/backup_source.ts";
import type { Destination } from "../server/restore/restore_files.ts";
import type { StateReader } from "../server/restore/revocations.ts";
import { readConfig } from "./config_file.ts";
import { readText } from "./input_file.ts";
import { keepPermissions, permissionsToRotate } from "./permissions.ts";
import { readS3Credentials } from "./s3_credentials.ts";
import { filesOf, readKeys } from "./state_files.ts";

type StateKeys = Exclude<KeyAccess, "unavailable" | undefined>;

interface RestoreOptions {
  readonly config: string;
  readonly key?: string;
  readonly replaceConfig?: true;
  readonly dryRun?: true;
  readonly s3Endpoint?: string;
  readonly s3Region?: string;
  readonly s3Addressing?: "path" | "virtualHosted";
  readonly s3Ca?: string;
}

/** Restores the newest backup in the source. */
export async function restoreState(source: string, options: RestoreOptions): Promise<void> {
  const { findServerBackups, isS3Source, openServerBackup } = await import(
    "../server/restore/backup_source.ts"
  );
  const { s3Endpoint: endpoint = "", s3Region: region = "", s3Addressing: addressing, s3Ca } =
    options;
  const { trustCaBundle } = await import("../server/config/ca_bundle.ts");
  using _trust = s3Ca === undefined ? undefined : trustCaBundle(s3Ca);
  const { signal } = new AbortController();
  const bucket = () => ({ endpoint, region, addressing, ...readS3Credentials() });
  const isDirectory = existsSync(join(source, "backup.json"));
  const found = isDirectory ? [] : await findServerBackups(source, bucket, signal);
  if (found.length > 0) {
    const backup = await openServerBackup(found, await openingKeys(options), signal);
    return await restoreServer(backup, options);
  }
  if (isS3Source(source) || options.key || options.replaceConfig || options.dryRun) {
    throw isDirectory
      ? new CodedError(
        "invalidArgument",
        `Cannot use --key, --replace-config or --dry-run with "${source}", which "batuta state backup" wrote`,
      )
      : new CodedError("notFound", `Cannot find a backup of a server in "${source}"`);
  }
  await restoreDirectory(source, await readConfig(options.config));
}

async function openingKeys({ key, config: path }: RestoreOptions): Promise<DecryptionKey[]> {
  const { parseKeyFile } = await import("../server/restore/backup_source.ts");
  if (key !== undefined) return [parseKeyFile(readText(key), key)];
  if (!existsSync(path)) {
    const text =
      `Cannot open the backup: "${path}" does not exist, so pass --key with the recovery key`;
    throw new CodedError("invalidArgument", text);
  }
  const { backupKeyOf } = await import("../server/restore/backup_content.ts");
  const { current, previous = [] } = await localKeys(await readConfig(path), path);
  return [current, ...previous].map((each) => ({ key: backupKeyOf(each) }));
}

/** The packages keep a systemd credential beside the configuration. */
async function localKeys({ state }: Config, configPath: string): Promise<StateKeys> {
  const { readStateKeys } = await import("../server/config/state_key.ts");
  const { current, previous } = readStateKeys(state.key, {
    env: (name) =>
      Deno.env.get(name) ?? (name === "CREDENTIALS_DIRECTORY" ? dirname(configPath) : undefined),
    readFile: readKeyFile,
  });
  if (current === undefined) {
    throw new CodedError("invalidArgument", `Cannot restore: "${configPath}" has no state.key`);
  }
  return { current: current.reveal(), previous: previous.map((each) => each.reveal()) };
}

/** Nothing is replaced before the state is restored, which fails while a server uses it. */
async function restoreServer(backup: OpenedBackup, options: RestoreOptions): Promise<void> {
  const { source, host, createdMs, head } = backup;
  const {
    createMissing,
    keyPathOf,
    planFiles,
    refuseOtherServer,
    replaceDiffering,
    warnOfStrayKey,
  } = await import(
    "../server/restore/restore_files.ts"
  );
  const { parseConfig } = await import("../server/config/parse_config.ts");
  console.log(
    `Opened ${source}: the server ${host} as of ${new Date(createdMs).toISOString()}, with ` +
      `${head.count} resources, backed up by version ${head.version}`,
  );
  if (options.dryRun) return console.log("The backup is intact. Nothing was changed");
  const configPath = resolve(options.config);
  const isFromBackup = options.replaceConfig ?? !existsSync(configPath);
  const config = isFromBackup ? parseConfig(head.configuration) : await readConfig(configPath);
  keepPermissions(permissionsToRotate(config));
  const destination = { config, configPath, isFromBackup };
  if (isFromBackup && !options.replaceConfig) refuseOtherServer(destination);
  const files = planFiles(head, destination);
  for (const line of await createMissing(files, config)) console.log(line);
  const advice = await restoreResources(backup, destination);
  for (const line of await replaceDiffering(files, config)) console.log(line);
  if (!isFromBackup && config.text.reveal() !== head.configuration) {
    console.log(
      `Kept ${configPath}, which differs from the backup's; --replace-config restores it`,
    );
  }
  for (const line of await warnOfStrayKey(destination)) console.log(line);
  const { env } = config.state.key;
  if (isFromBackup && env !== undefined) {
    console.log(`Start the server with the content of ${keyPathOf(destination, 0)} in ${env}`);
  }
  console.log("Not in the backup: the audit log, machine logs and events, and offline bundles");
  printAdvice(advice);
}

async function restoreResources(
  backup: OpenedBackup,
  { config, configPath, isFromBackup }: Destination,
): Promise<Advice> {
  const { restoreIntoEtcd, writeBackupDirectory } = await import(
    "../server/restore/restore_state.ts"
  );
  const [current, ...previous] = isFromBackup ? backup.head.stateKeys : [];
  const keys = current === undefined ? await localKeys(config, configPath) : { current, previous };
  if (config.state.kind === "etcd") {
    const { storeTargetOf } = await import("../server/config/store_target.ts");
    await restoreIntoEtcd(backup, storeTargetOf(config.state, "restore the state"), keys);
    console.log(`Restored ${backup.head.count} resources into etcd`);
    return { kept: [], warnings: ["revocations after the backup are unknown: repeat them"] };
  }
  const files = await filesOf(config, "restore");
  const directory = await Deno.makeTempDir();
  try {
    await writeBackupDirectory(backup, files.kind, keys, directory);
    const note = `the state is in ${resolve(files.path)}`;
    return (await replaceState(files, keys, directory, note)).advice;
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

async function restoreDirectory(directory: string, config: Config): Promise<void> {
  keepPermissions(["env", "read", "sys", "write"]);
  const files = await filesOf(config, "restore");
  const { keys, note } = await readKeys(config.state);
  const { manifest, advice } = await replaceState(files, keys, directory, note);
  if (manifest.auditLog && files.auditLog) console.log("The audit log is restored too");
  console.log(
    manifest.caKey === undefined
      ? "The backup has no CA: if the server uses its own, keep ca.pem and ca.key in api.directory"
      : "The server's own CA is restored too",
  );
  printAdvice(advice);
}

async function replaceState(files: StateFiles, keys: KeyAccess, directory: string, note: string) {
  const { restore } = await import("../lib/cosi/store/backup/restore.ts");
  const advice = await compareAccess(files, keys, directory);
  const notes = advice.revocations.map((each) => JSON.stringify(each));
  const { manifest, kept } = await restore({ files, keys, directory, notes });
  const { resources, createdAt, version, machineStore } = manifest;
  const what = `${resources} resources${
    machineStore === undefined ? "" : " and the machine store"
  }`;
  console.log(`Restored ${what} as of ${createdAt}, backed up by version ${version}: ${note}`);
  for (const file of kept) console.log(`The previous file is kept as ${file}`);
  return { manifest, advice };
}

/** The revocations that a restore keeps, and the changes of access that it undoes. */
type Advice = Readonly<Record<"kept" | "warnings", readonly string[]>>;

function printAdvice({ kept, warnings }: Advice): void {
  console.log(
    "At its next start the server pauses each cluster until it has compared the machines with " +
      'the restored state; see "batuta ctl get restorechecks"',
  );
  if (kept.length > 0) console.log("These revocations from after the backup are kept:");
  for (const item of kept) console.log(`- ${item}`);
  console.log("Check what the restore undoes or cannot know:");
  for (const item of [...warnings, ...UNDONE]) console.log(`- ${item}`);
}

const UNDONE = [
  "passwords, passkeys, sessions, the access policy, secrets and node tokens are those of the backup",
  "clusters, machines, accounts and CA rotations from after the backup are unknown",
];

async function compareAccess({ kind, path }: StateFiles, keys: KeyAccess, directory: string) {
  const { readManifest } = await import("../lib/cosi/store/backup/manifest.ts");
  const { readStateCopy } = await import("../lib/cosi/store/backup/read_copy.ts");
  const { findAccessChanges } = await import("../server/restore/revocations.ts");
  const reader = (path: string): StateReader => (visit) =>
    keys === "unavailable"
      ? Promise.resolve("the state key is not available")
      : readStateCopy({ kind, path }, keys, visit);
  const { state } = await readManifest(directory);
  return await findAccessChanges(reader(join(directory, state.name)), reader(path));
}
