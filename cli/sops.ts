// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decrypts SOPS files with the age keys of the user, which are where `sops` looks for them. @module */

import { existsSync } from "node:fs";
import { CodedError, formatError } from "../lib/base/errors.ts";
import { isSops } from "../lib/lang/sops/detect.ts";
import { binaryContentOf, type SopsFile, writeSops } from "../lib/lang/sops/file.ts";
import { readText } from "./input_file.ts";
import { HOST, inConfigFolder } from "./platform.ts";

function readKeys(): string {
  const named = HOST.variable("SOPS_AGE_KEY_FILE");
  const stored = inConfigFolder(HOST, "sops", "age", "keys.txt") ?? "";
  const files = [...named ? [named] : [], ...existsSync(stored) ? [stored] : []];
  return [Deno.env.get("SOPS_AGE_KEY"), ...files.map((file) => readText(file))].join("\n");
}

/** Decrypts the text of a SOPS file. */
export async function decryptWithUserKeys(text: string): Promise<SopsFile> {
  const { decryptSops } = await import("../lib/lang/sops/decrypt.ts");
  return await decryptSops(text, {
    read: readKeys,
    advice: "set SOPS_AGE_KEY_FILE or SOPS_AGE_KEY",
  });
}

/** Reads a file as text, and decrypts it if SOPS has encrypted it. */
export async function readDecrypted(path: string): Promise<string> {
  return await decryptIfSops(readText(path), path);
}

/** Decrypts the text of a file if SOPS has encrypted it. */
export async function decryptIfSops(text: string, path: string): Promise<string> {
  if (!isSops(text)) return text;
  const file = await decryptWithUserKeys(text).catch((error) => {
    throw new CodedError("invalidArgument", `${path}: ${formatError(error)}`);
  });
  return binaryContentOf(file) ?? writeSops(file);
}
