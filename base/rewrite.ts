// SPDX-License-Identifier: AGPL-3.0-or-later

/** Changes of resources that others write too. @module */

import { codeOf } from "./errors.ts";

const ATTEMPTS = 5;

/** Reads, decides and writes again where somebody else has written in between. */
export async function rewrite<T>(readAndWrite: () => Promise<T>): Promise<T> {
  for (let attempt = 1;; attempt++) {
    try {
      return await readAndWrite();
    } catch (error) {
      const wasOvertaken = codeOf(error) === "conflict" || codeOf(error) === "alreadyExists";
      if (!wasOvertaken || attempt === ATTEMPTS) throw error;
    }
  }
}
