// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta state`: backs up and restores the server's own state, and previews its migration.
 *
 * @module
 */

import { join } from "node:path";
import { Command } from "commander";
import { CodedError, codeOf, formatError } from "../base/errors.ts";
import { shellWord } from "../base/shell.ts";
import { VERSION } from "../base/version.ts";
import type { StateFiles } from "../cosi/store/backup/back_up.ts";
import type { KeyAccess } from "../cosi/store/backup/check_state.ts";
import type { Config } from "../server/config/parse_config.ts";
import type { StateReader } from "../server/restore/revocations.ts";
import { readConfig } from "./config_file.ts";

interface StateOptions {
  readonly config: string;
}

export function stateCommand(): Command {
  return new Command("state").description("back up and restore the server's state").addCommand(
    new Command("backup")
      .description(
        "copy the state, the machine store (machine logs and events), the audit log and the server's CA, even while the server runs",
      )
      .argument("<directory>", "new directory for the backup")
      .requiredOption("--config <file>", "server configuration file")
      .action(backUpState),
  ).addCommand(
    new Command("restore")
      .description("replace the server's state with a backup; stop the server first")
      .argument("<directory>", "the backup directory")
      .requiredOption("--config <file>", "server configuration file")
      .action(restoreState),
  ).addCommand(
    new Command("changes")
      .description(
        "show how this release will migrate the state; an older server may keep running during this check",
      )
      .requiredOption("--config <file>", "server configuration file")
      .action(showChanges),
  );
}

async function showChanges({ config: path }: StateOptions): Promise<void> {
  const config = await readConfig(path);
  const { changesSince } = await import("../server/config/state_formats.ts");
  const isRemote = config.state.kind === "etcd";
  if (isRemote) console.log("This command does not read etcd. Assuming state format 1.");
  const changes = changesSince(isRemote ? 1 : await readCopy(config));
  if (changes.length === 0) return console.log("This release changes nothing in the state.");
  console.log("At the first start of this release:");
  const rollback = isRemote
    ? "A rollback needs a snapshot of etcd: take one first."
    : "The server saves a backup next to the state file. A rollback to an older release needs that backup.";
  for (const change of [...changes, rollback]) console.log(`- ${change}`);
}

/**
 * Verifies every record in a temporary copy of the state, and returns the state's format version.
 */
async function readCopy(config: Config): Promise<number> {
  const { kind, path } = await filesOf(config, "read");
  const { keys, note } = await readKeys(config.state);
  const { backUp } = await import("../cosi/store/backup/back_up.ts");
  const folder = await Deno.makeTempDir();
  try {
    const { resources, stateFormat = 1 } = await backUp({
      files: { kind, path, machineStore: undefined },
      keys,
      directory: `${folder}/copy`,
      version: VERSION,
    });
    console.log(`The state has format ${stateFormat} and ${resources} resources: ${note}`);
    return stateFormat;
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

async function backUpState(directory: string, { config: path }: StateOptions): Promise<void> {
  const config = await readConfig(path);
  const files = await filesOf(config, "back up");
  const { keys, note } = await readKeys(config.state);
  const { backUp } = await import("../cosi/store/backup/back_up.ts");
  const { resources, state, machineStore, auditLog, caKey } = await backUp({
    files,
    keys,
    directory,
    version: VERSION,
  });
  const parts = [`${resources} resources (${sizeOf(state.bytes)})`];
  if (machineStore !== undefined) parts.push(`the machine store (${sizeOf(machineStore.bytes)})`);
  console.log(`Backed up ${parts.join(" and ")} to ${directory}: ${note}`);
  if (auditLog !== undefined) console.log(`The audit log (${sizeOf(auditLog.bytes)}) is in it too`);
  if (caKey !== undefined) {
    console.log("The server's own CA is in it too, with its private key: keep the backup secret");
  }
  console.log("Not in the backup; keep these separately:");
  for (const item of listExcluded(config)) console.log(`- ${item}`);
}

/**
 * Lists what a new host needs in addition to the backup. Some paths are secret, so only their
 * configuration keys are shown.
 */
function listExcluded({ api, siderolink, auth, etcdBackup }: Config): string[] {
  return [
    "the configuration file, and the files and environment variables that it names",
    "the state key (state.key): the backup cannot be read without it",
    ...api.tls.certificate === undefined ? [] : ["the certificate and key of api.tls"],
    ...siderolink.tls.certificate === undefined
      ? []
      : ["the certificate and key of siderolink.tls"],
    ...auth.oidc.clientSecretFile === undefined ? [] : ["auth.oidc.clientSecretFile"],
    `the etcd backups of the clusters (${
      etcdBackup.folder === undefined ? "in S3, if a bucket is configured" : "etcdBackup.folder"
    })`,
  ];
}

async function restoreState(directory: string, { config: path }: StateOptions): Promise<void> {
  const config = await readConfig(path);
  const files = await filesOf(config, "restore");
  const { keys, note } = await readKeys(config.state);
  const { restore } = await import("../cosi/store/backup/restore.ts");
  const access = await compareAccess(files, keys, directory);
  const notes = access.revocations.map((each) => JSON.stringify(each));
  const { manifest, kept } = await restore({ files, keys, directory, notes });
  const { resources, createdAt, version, machineStore } = manifest;
  const what = `${resources} resources${
    machineStore === undefined ? "" : " and the machine store"
  }`;
  console.log(`Restored ${what} as of ${createdAt}, backed up by version ${version}: ${note}`);
  if (manifest.auditLog && files.auditLog) console.log("The audit log is restored too");
  console.log(
    manifest.caKey === undefined
      ? "The backup has no CA: if the server uses its own, keep ca.pem and ca.key in api.directory"
      : "The server's own CA is restored too",
  );
  for (const file of kept) console.log(`The previous file is kept as ${file}`);
  console.log(
    "At its next start the server pauses each cluster until it has compared the machines with " +
      'the restored state; see "batuta ctl get restorechecks"',
  );
  if (access.kept.length > 0) console.log("These revocations from after the backup are kept:");
  for (const item of access.kept) console.log(`- ${item}`);
  console.log("Check what the restore undoes or cannot know:");
  for (const item of [...access.warnings, ...UNDONE]) console.log(`- ${item}`);
}

const UNDONE = [
  "passwords, passkeys, sessions, the access policy, secrets and node tokens are those of the backup",
  "clusters, machines, accounts and CA rotations from after the backup are unknown",
];

async function compareAccess({ kind, path }: StateFiles, keys: KeyAccess, directory: string) {
  const { readManifest } = await import("../cosi/store/backup/manifest.ts");
  const { readStateCopy } = await import("../cosi/store/backup/read_copy.ts");
  const { findAccessChanges } = await import("../server/restore/revocations.ts");
  const reader = (path: string): StateReader => (visit) =>
    keys === "unavailable"
      ? Promise.resolve("the state key is not available")
      : readStateCopy({ kind, path }, keys, visit);
  const { state } = await readManifest(directory);
  return await findAccessChanges(reader(join(directory, state.name)), reader(path));
}

/**
 * Reads the state encryption keys. They may be unavailable to this command, for example if they are
 * systemd credentials of the server.
 */
async function readKeys(
  { key }: Config["state"],
): Promise<{ readonly keys: KeyAccess; readonly note: string }> {
  const { readStateKeys } = await import("../server/config/state_key.ts");
  try {
    const { current, previous } = readStateKeys(key);
    if (current === undefined) return { keys: undefined, note: "every record was read" };
    const keys = { current: current.reveal(), previous: previous.map((each) => each.reveal()) };
    return { keys, note: "every record was read with the configured key" };
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    const note = `the records are complete, but were not decrypted. ${formatError(error)}`;
    return { keys: "unavailable", note };
  }
}

async function filesOf(config: Config, doing: string): Promise<StateFiles> {
  const { apiDirectoryOf } = await import("../server/config/api_url.ts");
  const { state, machineStore, auditPath } = config;
  const machines = machineStore.path === ":memory:" ? undefined : machineStore.path;
  const auditLog = auditPath === ":memory:" ? undefined : auditPath;
  const others = { machineStore: machines, auditLog, caDirectory: apiDirectoryOf(config) };
  switch (state.kind) {
    case "sqlite":
      return { kind: "sqlite", path: state.sqlite.path, ...others };
    case "kv":
      if (state.kv.path !== "") {
        return { kind: "kv", path: state.kv.path, ...others };
      }
      throw refuse(
        doing,
        "the location of the Deno KV database is unknown; set state.kv.path to a file",
      );
    case "etcd":
      throw refuse(
        doing,
        `${etcdAdvice(state.etcd)}. Copy api.directory too, and after a restore start the server ` +
          'once with "batuta serve --after-restore"',
      );
    case "memory":
      throw refuse(doing, 'state.kind is "memory", which keeps nothing');
  }
}

/**
 * Explains how to back up an etcd state store with etcd's own tools, which also handle its members.
 */
function etcdAdvice({ endpoints, child }: Config["state"]["etcd"]): string {
  if (child.dataDirectory !== undefined) {
    return "it is stored in an etcd that the server runs itself; stop the server and copy the directory " +
      `"${child.dataDirectory}", or take "etcdctl --endpoints=URL snapshot save FILE" while it ` +
      'runs, with the URL that "ps -C etcd -o args" shows for --advertise-client-urls';
  }
  return `it is stored in etcd, so use etcd's own tools: "etcdctl --endpoints=${
    shellWord(endpoints[0] ?? "URL")
  } snapshot ` +
    'save FILE" while servers run, "etcdutl snapshot restore FILE" while they do not';
}

function refuse(doing: string, why: string): CodedError {
  return new CodedError("unsupported", `Cannot ${doing} the state: ${why}`);
}

function sizeOf(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`;
}
