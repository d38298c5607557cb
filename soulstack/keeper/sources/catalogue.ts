// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Resolves services and destinies to exact Git commits, and loads and caches their sources. A run
 * stores these commits, so that every Keeper instance reads the same sources even if a branch
 * moves.
 *
 * @module
 */

import { LRUCache } from "lru-cache";
import { parseDuration } from "../../../lib/lang/duration.ts";
import { formatFinding, SourceError } from "../../destiny/finding.ts";
import { lint, type Linted } from "../../destiny/lint/lint.ts";
import { listDependencies, type ServiceDefinition } from "../../destiny/source/definition.ts";
import { type Files, Sources } from "../../destiny/source/sources.ts";
import type { Destiny } from "../../destiny/source/task.ts";
import { problem } from "../problem.ts";
import type { Queries } from "../store/database.ts";
import type { Git } from "./git.ts";

/** A repository at one commit, with the destinies that it takes from other repositories. */
export interface Pin {
  readonly name: string;
  readonly git: string;
  readonly ref: string;
  readonly commit: string;
  readonly destinies: readonly Pin[];
}

/** The Git repository and ref of a registered service. */
export interface Registration {
  readonly name: string;
  readonly git: string;
  readonly ref: string;
  /** How long an instance caches the commit that the ref resolves to. */
  readonly refresh?: string | null | undefined;
}

const CACHED = 128;

/** An LRU cache lookup. Failed loads are not cached. */
function cached<T>(
  cache: LRUCache<string, Promise<T>>,
  key: string,
  load: () => Promise<T>,
): Promise<T> {
  const value = cache.get(key) ?? load();
  value.catch(() => cache.delete(key));
  cache.set(key, value);
  return value;
}

export class Catalogue {
  readonly #commits = new LRUCache<string, Promise<string>>({ max: CACHED });
  readonly #files = new LRUCache<string, Promise<Files>>({ max: CACHED });
  readonly #linted = new LRUCache<string, Promise<Linted>>({ max: CACHED });

  constructor(readonly sql: Queries, readonly git: Git) {}

  /** Resolves a registered service to a commit, by default at its registered ref. */
  async pinService(name: string, ref?: string): Promise<Pin> {
    const [row] = await this.sql<
      Registration[]
    >`select name, git, ref, refresh from services where name = ${name}`;
    if (row === undefined) {
      throw problem(
        "service-not-registered",
        `There is no service "${name}": register it with "soulctl service register"`,
      );
    }
    return await this.pin({ ...row, ref: ref ?? row.ref });
  }

  async pin({ name, git, ref, refresh }: Registration): Promise<Pin> {
    const periodMs = (parseDuration(refresh ?? "0s") ?? 0) * 1000;
    const resolve = () => this.git.resolve(git, ref);
    const commit =
      await (periodMs > 0
        ? cached(this.#commits, `${git} ${ref} ${Math.floor(Date.now() / periodMs)}`, resolve)
        : resolve());
    const files = await this.files({ git, commit });
    const isInside = (destiny: string) =>
      files.keys().some((path) =>
        [destiny, `destiny-${destiny}`].some((folder) =>
          `/${path}`.endsWith(`/${folder}/destiny.yml`)
        )
      );
    const destinies = [];
    for (const each of listDependencies(new Sources(files), ".")) {
      if (each.git !== undefined || !isInside(each.name)) {
        destinies.push(await this.pinDestiny(each.name, each.ref, each.git));
      }
    }
    return { name, git, ref, commit, destinies };
  }

  async pinDestiny(name: string, ref: string, address?: string): Promise<Pin> {
    const [setting] = await this.sql<
      { value: string }[]
    >`select value from settings where key = 'default_destiny_source'`;
    const git = address ?? setting?.value.replaceAll("{name}", () => name);
    if (!git) {
      throw problem(
        "validation-failed",
        `The repository of destiny "${name}" is unknown: set the default with "soulctl settings set --default-destiny-source"`,
      );
    }
    return { name, git, ref, commit: await this.git.resolve(git, ref), destinies: [] };
  }

  files({ git, commit }: Pick<Pin, "git" | "commit">): Promise<Files> {
    return cached(this.#files, `${commit} ${git}`, () => this.git.readFiles(git, commit));
  }

  #lint(pin: Pin): Promise<Linted> {
    return cached(
      this.#linted,
      [pin, ...pin.destinies].map(({ commit, git }) => `${commit} ${git}`).join(),
      async () => {
        const files = new Map(await this.files(pin));
        const folderOf = ({ name }: Pin) => `@destiny/${name}`;
        for (const destiny of pin.destinies) {
          for (const [path, text] of await this.files(destiny)) {
            files.set(
              `${folderOf(destiny)}/${path}`,
              text,
            );
          }
        }
        const linted = lint(files, pin.destinies.map(folderOf));
        const errors = linted.findings.filter(({ severity }) => severity === "error");
        if (errors.length > 0) throw new SourceError(errors);
        return linted;
      },
    );
  }

  /** Returns the linter's warnings. @throws SourceError with all lint errors. */
  async warnings(pin: Pin): Promise<string[]> {
    return (await this.#lint(pin)).findings.map(formatFinding);
  }

  /** Loads a service. @throws SourceError with all lint errors. */
  async service(pin: Pin): Promise<ServiceDefinition> {
    return (await this.#lint(pin)).services.get(".") ?? lacks(pin, "service.yml");
  }

  /** Loads a destiny. @throws SourceError with all lint errors. */
  async destiny(pin: Pin): Promise<Destiny> {
    return (await this.#lint(pin)).destinies.get(".") ?? lacks(pin, "destiny.yml");
  }
}

function lacks({ git, ref }: Pin, file: string): never {
  throw problem(
    "validation-failed",
    `Repository "${git}" has no ${file} in its root folder at "${ref}"`,
  );
}
