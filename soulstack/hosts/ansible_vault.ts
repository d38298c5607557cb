// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decrypts the formats 1.1 and 1.2 of Ansible Vault. @module */

import { Buffer } from "node:buffer";
import process from "node:process";
import type { Decrypt } from "../destiny/modules/ansible_inventory.ts";
import { invalid } from "./inventory.ts";

const HEADER = /^\$ANSIBLE_VAULT;1\.[12];AES256(?:;.*)?$/;
const ITERATIONS = 10_000;

/** Tries each password, as Ansible does whatever the vault ID. */
export function decrypterOf(passwords: readonly string[]): Decrypt {
  const crypto = process.getBuiltinModule("node:crypto");
  return (vaultText) => {
    const [header = "", ...lines] = vaultText.trim().split("\n").map((line) => line.trim());
    const [salt, mac, data] = Buffer.from(lines.join(""), "hex").toString().split("\n")
      .map((part) => Buffer.from(part, "hex"));
    if (!HEADER.test(header) || !salt || mac?.length !== 32 || !data) {
      throw invalid("The Ansible Vault text is damaged, or has an unknown format");
    }
    for (const password of passwords) {
      const keys = crypto.pbkdf2Sync(password, salt, ITERATIONS, 80, "sha256");
      const own = crypto.createHmac("sha256", keys.subarray(32, 64)).update(data).digest();
      if (!crypto.timingSafeEqual(own, mac)) continue;
      const cipher = crypto.createDecipheriv(
        "aes-256-ctr",
        keys.subarray(0, 32),
        keys.subarray(64),
      );
      const padded = Buffer.concat([cipher.update(data), cipher.final()]);
      return padded.subarray(0, padded.length - (padded.at(-1) ?? 0));
    }
    throw invalid("No password of --vault-password-file decrypts this Ansible Vault text");
  };
}
