// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Copies a file's ACL, SELinux label and other extended attributes to the file that replaces it.
 * Without the ACL, its mask would become the permissions of the file's group.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { openCLibrary } from "../../../lib/base/c_library.ts";
import { failure } from "./failure.ts";

const SYMBOLS = {
  llistxattr: { parameters: ["buffer", "buffer", "usize"], result: "isize" },
  lgetxattr: { parameters: ["buffer", "buffer", "buffer", "usize"], result: "isize" },
  fsetxattr: { parameters: ["i32", "buffer", "buffer", "usize", "i32"], result: "i32" },
  fremovexattr: { parameters: ["i32", "buffer"], result: "i32" },
} as const;

/** The kernel's limit for a value, and for the list of names. */
const MAX_BYTES = 65_536;
const ACCESS_LIST = "system.posix_acl_access";
const MASK_AND_OTHERS = [0x10, 0x20];
/** Not copied, because they apply only to the old content. */
const NOT_COPIED = ["security.capability", "security.ima", "security.evm"];

/**
 * Clears an ACL's mask and "other" entries. Setting an ACL also sets the mode, which must never be
 * wider than the final mode.
 */
function closeAccessList(list: Buffer): void {
  // The format is a version, then entries of tag, permissions and account ID.
  for (let at = 4; at < list.length; at += 8) {
    if (MASK_AND_OTHERS.includes(list.readUInt16LE(at))) list.writeUInt16LE(0, at + 2);
  }
}

/** Copies the attributes. The caller then sets the mode, which restores the cleared ACL entries. */
export function copyExtendedAttributes(from: string, descriptor: number): void {
  if (Deno.build.os !== "linux") return;
  const library = openCLibrary(SYMBOLS);
  try {
    const { llistxattr, lgetxattr, fsetxattr, fremovexattr } = library.symbols;
    const [path, room] = [Buffer.from(`${from}\0`), Buffer.alloc(MAX_BYTES)];
    // Remove any ACL that the new file inherited from its directory; the old file may not have had
    // it.
    fremovexattr(descriptor, Buffer.from(`${ACCESS_LIST}\0`));
    const length = Math.max(0, Number(llistxattr(path, room, BigInt(MAX_BYTES))));
    const names = room.toString("latin1", 0, length).split("\0").filter((name) =>
      name !== "" && !NOT_COPIED.includes(name)
    );
    // Copy the ACL last, because it may remove the owner's permission to write the other
    // attributes.
    for (
      const name of names.sort((a, b) => Number(a === ACCESS_LIST) - Number(b === ACCESS_LIST))
    ) {
      const key = Buffer.from(`${name}\0`, "latin1");
      const size = lgetxattr(path, key, room, BigInt(MAX_BYTES));
      if (size > 0 && name === ACCESS_LIST) closeAccessList(room.subarray(0, Number(size)));
      if (size >= 0 && fsetxattr(descriptor, key, room, size, 0) === 0) continue;
      // If a policy or mount option forbids setting a security label, the system assigns the label.
      if (name.startsWith("security.")) continue;
      throw failure(
        "attribute_lost",
        `Cannot replace "${from}": its attribute "${name}" cannot be kept; remove that first`,
      );
    }
  } finally {
    library.close();
  }
}
