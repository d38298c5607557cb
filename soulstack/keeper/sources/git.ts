// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the refs of Git repositories and reads their files. Nothing is checked out, and no files
 * remain on disk.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { suggest } from "../../destiny/finding.ts";
import type { Files } from "../../destiny/source/sources.ts";
import type { KeeperConfig } from "../config/config.ts";
import { problem } from "../problem.ts";
import type { Programs } from "../programs/programs.ts";
import { type Blob, readCommitFiles } from "./commit_files.ts";
import { indexBatch, spool } from "./large_blobs.ts";

export interface Ref {
  readonly name: string;
  readonly type: "tag" | "branch";
  readonly commit: string;
}

type RunGit = (args: readonly string[], input?: string) => Promise<Buffer>;

/** Returns the output of `cat-file --batch`. */
type StreamBlobs = (blobs: readonly Blob[]) => AsyncIterable<Uint8Array>;

const MAX_TOTAL_MIB = 64;

/** Without the last four, Git loads or maps a large file whole. */
const SETTINGS = [
  "maintenance.auto=false",
  "fetch.unpackLimit=1",
  "core.bigFileThreshold=8m",
  "core.packedGitWindowSize=8m",
  "core.packedGitLimit=32m",
].flatMap((setting) => ["-c", setting]);

export class Git {
  constructor(readonly programs: Pick<Programs, "start">, readonly config: KeeperConfig["git"]) {}

  /**
   * Rejects a URL that contains credentials, or that Git could read as an option or another
   * transport.
   */
  checkAddress(url: string): void {
    if (/^https?:\/\/[^/]*@|^\w+:\/\/[^/]*:[^/]*@|\?/.test(url)) {
      throw problem(
        "validation-failed",
        "The address of a repository is stored and shown, so it must not contain credentials: give the Keeper's user an SSH key or a Git credential helper",
      );
    }
    if (/^(?:file:\/\/)?\//.test(url)) {
      if (this.config.allow_local) return;
      throw problem(
        "validation-failed",
        `"${url}" is a folder of the Keeper's machine: set git.allow_local to use it`,
      );
    }
    if (/^(?:(?:https|ssh):\/\/[\w[]|\w[\w.@-]*:(?!:|\/\/))[!-~]+$/.test(url)) return;
    throw problem(
      "validation-failed",
      `A repository must be "https://…", "ssh://…" or "user@host:path": got "${url}"`,
    );
  }

  async #run(url: string, args: readonly string[], input = ""): Promise<Buffer> {
    const parts: Uint8Array[] = [];
    let size = 0;
    for await (const part of this.#stream(url, args, input)) {
      parts.push(part);
      if ((size += part.length) > MAX_TOTAL_MIB << 20) {
        throw problem(
          "validation-failed",
          `Repository "${url}" has more than ${MAX_TOTAL_MIB} MiB of sources`,
        );
      }
    }
    return Buffer.concat(parts);
  }

  /** Yields the output of a command. Each part restarts the timeout. */
  async *#stream(url: string, args: readonly string[], input: string): AsyncGenerator<Uint8Array> {
    const { allow_local, timeout } = this.config;
    const git = this.programs.start("git", args, {
      GIT_ALLOW_PROTOCOL: allow_local ? "https:ssh:file" : "https:ssh",
      GIT_TERMINAL_PROMPT: "0",
    });
    let reason: string | undefined;
    const timer = setTimeout(() => {
      reason = `no answer within ${timeout} ms (git.timeout)`;
      git.kill();
    }, timeout);
    try {
      // Ignore write errors: the exit status explains why git stopped reading.
      ReadableStream.from(input ? [Buffer.from(input)] : []).pipeTo(git.stdin).catch(() => {});
      for await (const part of git.stdout) {
        timer.refresh();
        yield part;
      }
      const { code, stderr } = await git.exit;
      if (code === 0 && reason === undefined) return;
      throw problem(
        "git-unreachable",
        `Cannot read repository "${url}": ${reason ?? stderr.trim().split(/\s*\n/, 2).join(" ")}`,
      );
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Git's protocol 0, which plain SSH servers use, only serves commits that a ref points at
   * directly. Other commits are fetched through their annotated tag, or with the whole history.
   */
  async #fetch(
    git: RunGit,
    url: string,
    commit: string,
  ): Promise<void> {
    const fetch = (options: readonly string[], ...refs: string[]) =>
      git(["fetch", "--quiet", "--no-tags", ...options, "--", url, ...refs]);
    try {
      await fetch(["--depth=1"], commit);
    } catch (error) {
      const refs = await this.listRefs(url);
      const tag = refs.find((each) => each.commit === commit && each.type === "tag");
      if (tag !== undefined) await fetch(["--depth=1"], `refs/tags/${tag.name}`);
      else await fetch([], "+refs/heads/*:refs/heads/*", "+refs/tags/*:refs/tags/*");
      await git(["cat-file", "-e", `${commit}^{commit}`]).catch(() => Promise.reject(error));
    }
  }

  async listRefs(url: string): Promise<Ref[]> {
    this.checkAddress(url);
    const lines = String(await this.#run(url, ["ls-remote", "--heads", "--tags", "--", url]));
    const refs = new Map<string, Ref>();
    // For an annotated tag, the line with its commit follows the tag's own line and overwrites it.
    for (
      const [, commit = "", kind, name = ""] of lines.matchAll(
        /^(\w+)\trefs\/(heads|tags)\/([^^\n]+)/gm,
      )
    ) {
      refs.set(`${kind}/${name}`, { name, type: kind === "tags" ? "tag" : "branch", commit });
    }
    return [...refs.values()];
  }

  /** Resolves a ref to a commit, preferring a tag over a branch. A full hash is returned as is. */
  async resolve(url: string, ref: string): Promise<string> {
    if (/^[0-9a-f]{40}$/i.test(ref)) return ref.toLowerCase();
    const refs = await this.listRefs(url);
    const found = refs.findLast(({ name, type }) =>
      ref === name || ref === `refs/${type === "tag" ? "tags" : "heads"}/${name}`
    );
    if (found !== undefined) return found.commit;
    throw problem(
      "validation-failed",
      `"${ref}" is not a tag, branch or full commit hash of "${url}": ${
        suggest(ref, refs.map(({ name }) => name))
      }`,
    );
  }

  /** Fetches a commit into a temporary repository, in which `read` can run Git. */
  async #withCommit<T>(
    url: string,
    commit: string,
    read: (git: RunGit, stream: StreamBlobs) => Promise<T>,
  ): Promise<T> {
    this.checkAddress(url);
    const folder = await Deno.makeTempDir({ prefix: "keeper-git-" });
    const options = ["--git-dir", folder, ...SETTINGS];
    const git: RunGit = (args, input) => this.#run(url, [...options, ...args], input);
    const stream: StreamBlobs = (blobs) =>
      this.#stream(url, [...options, "cat-file", "--batch"], idLines(blobs));
    try {
      await git(["init", "--quiet", "--bare", "--template="]);
      await this.#fetch(git, url, commit);
      return await read(git, stream);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  }

  /** Reads the YAML files, templates and `files/` folders of a commit. */
  readFiles(url: string, commit: string): Promise<Files> {
    return this.#withCommit(url, commit, async (git, stream) => {
      const listing = String(await git(["ls-tree", "-r", "-l", "-z", commit]));
      return await readCommitFiles(listing, async (blobs) => {
        if (blobs.length === 0) return new Map();
        return splitBatch(await git(["cat-file", "--batch"], idLines(blobs)), blobs);
      }, async (blobs) => {
        if (blobs.length === 0) return new Map();
        // The content is fetched again only if a host lacks it.
        const open = () => this.#withCommit(url, commit, (_, again) => spool(again(blobs)));
        return await indexBatch(stream(blobs), blobs, open);
      });
    });
  }

  /** Reads one file at a ref, whatever its content. */
  async readFile(url: string, ref: string, file: string): Promise<Uint8Array> {
    const commit = await this.resolve(url, ref);
    return await this.#withCommit(
      url,
      commit,
      (git) => git(["cat-file", "blob", `${commit}:${file}`]),
    );
  }
}

function idLines(blobs: readonly Blob[]): string {
  return blobs.map(({ id }) => `${id}\n`).join("");
}

/** The cached commits share the content of the files that did not change between them. */
const inUse = new Map<string, WeakRef<Uint8Array>>();
const onCollected = new FinalizationRegistry<string>((id) => {
  if (inUse.get(id)?.deref() === undefined) inUse.delete(id);
});

/** Splits the output of `cat-file --batch`, in which a header line precedes each blob. */
function splitBatch(output: Buffer, blobs: readonly Blob[]): Map<string, Uint8Array> {
  let at = 0;
  return new Map(blobs.map(({ id, size }) => {
    const start = output.indexOf("\n", at) + 1;
    at = start + size + 1;
    const bytes = inUse.get(id)?.deref() ?? new Uint8Array(output.subarray(start, start + size));
    if (inUse.get(id)?.deref() === undefined) {
      inUse.set(id, new WeakRef(bytes));
      onCollected.register(bytes, id);
    }
    return [id, bytes];
  }));
}
