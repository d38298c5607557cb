// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the agent's certificate and key (SoulSeed) on disk, in numbered folders with a symlink to
 * the newest. A crash at any moment therefore leaves a matching certificate and key.
 *
 * @module
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { CodedError } from "../../../lib/base/errors.ts";
import { makePrivateDirectory } from "../../../lib/base/private_directory.ts";
import type { SeedRotationReply } from "../../../proto/gen/soul/keeper_pb.ts";

/** The agent's certificate, private key and CA chain, as PEM. */
export type Seed = Readonly<Record<"cert" | "key" | "ca", string>>;

function checked(seed: Seed): Seed {
  if (new X509Certificate(seed.cert).checkPrivateKey(createPrivateKey(seed.key))) return seed;
  throw new CodedError(
    "dataLoss",
    "The agent's certificate does not match its private key",
  );
}

export function findSeed(folder: string): Seed | undefined {
  try {
    const read = (name: string) => Deno.readTextFileSync(`${folder}/current/${name}.pem`);
    return checked({ cert: read("cert"), key: read("key"), ca: read("ca") });
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound) return undefined;
    throw new CodedError(
      "failedPrecondition",
      `Cannot use the agent certificate in "${folder}" ("soul init --force" replaces it)`,
      { cause },
    );
  }
}

async function sync(path: string): Promise<void> {
  const file = await Deno.open(path);
  await file.sync().finally(() => file.close());
}

export async function writeSeed(
  folder: string,
  key: string,
  reply: Pick<SeedRotationReply, "certificatePem" | "caChainPem">,
): Promise<Seed> {
  const decoder = new TextDecoder();
  const seed = checked({
    key,
    cert: decoder.decode(reply.certificatePem),
    ca: decoder.decode(reply.caChainPem),
  });
  await makePrivateDirectory(folder);
  const versions = [...Deno.readDirSync(folder)].flatMap(({ name }) =>
    /^v\d+$/.test(name) ? Number(name.slice(1)) : []
  ).sort((a, b) => b - a);
  const next = `v${(versions[0] ?? 0) + 1}`;
  await Deno.mkdir(`${folder}/${next}`, { mode: 0o700 });
  for (const [name, pem] of Object.entries(seed)) {
    const path = `${folder}/${next}/${name}.pem`;
    await Deno.writeTextFile(path, pem, { mode: name === "key" ? 0o400 : 0o644 });
    await sync(path);
  }
  await sync(`${folder}/${next}`);
  await Deno.symlink(next, `${folder}/${next}/link`);
  await Deno.rename(`${folder}/${next}/link`, `${folder}/current`);
  await sync(folder);
  for (const old of versions.slice(1)) await Deno.remove(`${folder}/v${old}`, { recursive: true });
  return seed;
}
