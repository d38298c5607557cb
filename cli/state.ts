// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta state`: backs up and restores the server's own state, and previews its migration.
 *
 * @module
 */

import { Command, Option } from "commander";
import { VERSION } from "../lib/base/version.ts";
import type { Config } from "../server/config/parse_config.ts";
import { readConfig } from "./config_file.ts";
import { filesOf, readKeys } from "./state_files.ts";
import { restoreState } from "./state_restore.ts";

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
      .description("restore the server from a backup, here or on a new host; stop the server first")
      .argument(
        "<source>",
        's3://BUCKET, the backup folder, one backup file in either, or a directory of "state backup"',
      )
      .requiredOption("--config <file>", "server configuration file; restored too if it is missing")
      .option("--key <file>", "file with a recovery key or the state key (default: state.key)")
      .option("--replace-config", "replace this host's configuration and keys with the backup's")
      .option("--dry-run", "open and verify the backup, and change nothing")
      .option(
        "--s3-endpoint <url>",
        "S3 service, if not AWS; the credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
      )
      .option("--s3-region <name>", "region of the bucket")
      .addOption(
        new Option("--s3-addressing <style>", "as etcdBackup.s3Addressing").choices([
          "path",
          "virtualHosted",
        ]),
      )
      .option("--s3-ca <file>", "PEM file with the private CA of the S3 service")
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
  const { format, pending } = isRemote ? { format: 1, pending: [] } : await readCopy(config);
  const changes = changesSince(format);
  if (changes.length === 0) return console.log("This release changes nothing in the state.");
  console.log("At the first start of this release:");
  const rollback = isRemote && config.serverBackup.interval !== undefined
    ? "The server saves a backup next to the machine store. A rollback needs that backup."
    : isRemote
    ? "A rollback needs a snapshot of etcd: take one first."
    : "The server saves a backup next to the state file. A rollback to an older release needs that backup.";
  for (const change of [...changes, ...pending, rollback]) console.log(`- ${change}`);
}

/**
 * Verifies every record in a temporary copy of the state, and returns the state's format version
 * and the changes of single resources.
 */
async function readCopy(config: Config): Promise<{ format: number; pending: string[] }> {
  const { kind, path } = await filesOf(config, "read");
  const { keys, note } = await readKeys(config.state);
  const { backUp } = await import("../lib/cosi/store/backup/back_up.ts");
  const folder = await Deno.makeTempDir();
  try {
    const { resources, stateFormat = 1 } = await backUp({
      files: { kind, path, machineStore: undefined },
      keys,
      directory: `${folder}/copy`,
      version: VERSION,
    });
    console.log(`The state has format ${stateFormat} and ${resources} resources: ${note}`);
    const { readPending } = await import("../server/migrations/pending.ts");
    const copy = { kind, path: `${folder}/copy/state.${kind}` };
    return {
      format: stateFormat,
      pending: keys === "unavailable" ? [] : await readPending(copy, keys, config),
    };
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

async function backUpState(directory: string, { config: path }: StateOptions): Promise<void> {
  const config = await readConfig(path);
  const files = await filesOf(config, "back up");
  const { keys, note } = await readKeys(config.state);
  const { backUp } = await import("../lib/cosi/store/backup/back_up.ts");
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

function sizeOf(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`;
}
