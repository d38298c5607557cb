// SPDX-License-Identifier: AGPL-3.0-or-later

/** The one reloader of certificate, key and CA files, for listeners and clients. @module */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { readKeyFile } from "./text_file.ts";
import { CodedError } from "./errors.ts";
import { type Logger, silentLogger } from "./log.ts";

/** PEM texts, or the paths of their files. */
export interface Pem {
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly ca?: string | undefined;
}

/** The minimum time between two checks of the files. A use triggers the check. */
const RELOAD_AFTER_MS = 1000;

/** A value that is made from PEM files, and made again when they change. */
export class CertificateFiles<T> {
  readonly #files: readonly (readonly [name: string, path: string])[];
  readonly #load: (texts: Pem, previous?: T) => T;
  readonly #log: Logger;
  #value: T;
  #stamp: string;
  #checkedAtMs = performance.now();

  /**
   * Throws if the files cannot be read or loaded.
   *
   * @param load Throws for texts that it cannot use. Otherwise it releases the previous value.
   */
  constructor({ cert, key, ca }: Pem, load: (texts: Pem, previous?: T) => T, log = silentLogger) {
    this.#files = Object.entries({ cert, key, ca })
      .flatMap(([name, path]) => path ? [[name, path] as const] : []);
    this.#load = load;
    this.#log = log;
    this.#stamp = this.#readStamp();
    this.#value = load(this.#read());
  }

  /** The current value. If changed files cannot be loaded, the previous one stays in use. */
  current(): T {
    const nowMs = performance.now();
    if (nowMs - this.#checkedAtMs >= RELOAD_AFTER_MS) {
      this.#checkedAtMs = nowMs;
      if (this.#readStamp() !== this.#stamp) this.reload();
    }
    return this.#value;
  }

  /** Reads the files now, even if they seem unchanged. A failure is only logged. */
  reload(): void {
    const id = this.#files[0]?.[1] ?? "";
    this.#stamp = this.#readStamp();
    try {
      this.#value = this.#load(this.#read(), this.#value);
      this.#log.info("tls certificate reloaded", { id });
    } catch (error) {
      const message = "tls certificate not reloaded; the previous certificate stays in use";
      this.#log.warn(message, { id, error });
    }
  }

  #read(): Pem {
    return Object.fromEntries(
      this.#files.map(([name, path]) => [name, readKeyFile(path)]),
    );
  }

  /** Also changes when a file appears, or becomes readable. */
  #readStamp(): string {
    return this.#files.map(([, path]) => {
      try {
        const { mtime, ctime, size, ino } = Deno.statSync(path);
        return `${mtime?.getTime()} ${ctime?.getTime()} ${size} ${ino}`;
      } catch {
        return "";
      }
    }).join();
  }
}

/** Returns the texts, but never replaces a whole pair with a half-renewed one. */
export function checkedPem(texts: Pem, previous?: Pem): Pem {
  if (previous === undefined) return texts;
  const { cert, key, ca } = texts;
  if (ca !== undefined) new X509Certificate(ca);
  if (cert && key && !new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
    throw new CodedError("invalidArgument", "The private key does not belong to the certificate");
  }
  return texts;
}
