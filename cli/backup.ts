// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta backup`: verifies and decrypts etcd backup files without a server. @module */

import { Command } from "commander";
import { CodedError } from "../lib/base/errors.ts";
import { readKeyFile } from "../lib/base/text_file.ts";

interface OpenOptions {
  readonly identity: string;
  readonly output?: string;
}

export function backupCommand(): Command {
  return new Command("backup").description("decrypt etcd backup files without a server")
    .addCommand(
      new Command("keygen").description(
        "print a new recovery key, as age-keygen does, for decrypting etcd backups",
      ).action(
        generateKey,
      ),
    ).addCommand(
      new Command("open")
        .description("verify a backup file with a recovery key, and optionally extract it")
        .argument("<file>", "the backup file")
        .requiredOption(
          "--identity <file>",
          "file with the private key of one of etcdBackup.recoveryKeys",
        )
        .option("--output <directory>", "extract the backup into this new directory")
        .action(open),
    );
}

/** Creates a recovery key. `text` is the content of its file, in the format of age-keygen. */
export async function createRecoveryKey(): Promise<{ publicKey: string; text: string }> {
  const { generateIdentity, identityToRecipient } = await import("age-encryption");
  const identity = await generateIdentity();
  const publicKey = await identityToRecipient(identity);
  return { publicKey, text: `# public key: ${publicKey}\n${identity}` };
}

async function generateKey(): Promise<void> {
  console.log((await createRecoveryKey()).text);
}

async function open(path: string, { identity, output }: OpenOptions): Promise<void> {
  const identities = readKeyFile(identity).match(/AGE-SECRET-KEY-[\w-]+/g);
  if (identities === null) {
    throw new CodedError(
      "invalidArgument",
      `"${identity}" has no line that begins with AGE-SECRET-KEY-: --identity must be a file with a private age recovery key`,
    );
  }
  const { unpackBackup } = await import("../adapters/backups/unpack.ts");
  const { cluster, createdMs, versions } = await unpackBackup(path, identities, output);
  console.log(
    `The backup is intact: cluster ${JSON.stringify(cluster)} as of ${
      new Date(createdMs).toISOString()
    }, ${JSON.stringify(versions)}`,
  );
  if (output !== undefined) {
    console.log(`Wrote etcd.snapshot and secrets.json to ${output}, not encrypted`);
  }
}
