// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the content of patches, manifests and health checks: inline, files and charts. @module */

import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { isSops } from "../../lib/lang/sops/detect.ts";
import { type SopsFile, writeSops } from "../../lib/lang/sops/file.ts";
import type { YamlNode } from "../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";
import type { FaultList, Location } from "./faults.ts";
import { type HelmChart, nameOfItem } from "./model.ts";
import type { ParsedTemplate } from "./parse.ts";
import { sealChart, type Sealed, sealValues, type SopsUse } from "./sops.ts";

/** A chart to render. */
export interface ChartRequest extends HelmChart {
  readonly release: string;
  readonly namespace: string;
  readonly kubernetesVersion: string;
  /** YAML texts; later ones override earlier ones. */
  readonly valueTexts: readonly string[];
  /** The values are decrypted, so no message of `helm` may be printed. */
  readonly hasSecrets?: boolean;
}

/** Access to everything that a template names. A failure is a `CodedError`, and becomes a fault. */
export interface TemplateFiles {
  /**
   * Reads a path as the template has it, relative to the template's directory. The function must
   * refuse paths outside the allowed directory. If it is absent, the template cannot use files.
   */
  readonly readFile?: (path: string) => string | Promise<string>;
  /** Decrypts a SOPS file. If it is absent, the template cannot use such files. */
  readonly decrypt?: (text: string) => Promise<SopsFile>;
  /** Returns the manifests of a chart. If it is absent, the template cannot use charts. */
  readonly renderChart?: (request: ChartRequest) => Promise<string>;
}

/** The text of an item. */
export interface Content {
  readonly text: string;
  /** The values that were decrypted from a SOPS file, by the names to which the text refers. */
  readonly secrets?: ReadonlyMap<string, string>;
  /** Where a line of the text was written; without a line, where the item names its content. */
  locate(line?: number): Location;
}

const INLINE_SOPS = "content that SOPS has encrypted must be in a file of its own";

/** Finds the offset in `written` of the key or item that is on a line of its rewritten copy. */
function findOffset(
  copy: YamlNode,
  written: YamlNode | undefined,
  isOnLine: (offset: number) => boolean,
): number | undefined {
  if (copy.kind === "seq" && written?.kind === "seq") {
    for (const [index, item] of copy.items.entries()) {
      const offset = findOffset(item, written.items[index], isOnLine);
      if (offset !== undefined) return offset;
    }
  } else if (copy.kind === "map" && written?.kind === "map") {
    const entries = new Map(written.entries.map((entry) => [entry.key, entry]));
    for (const { key, keyOffset, value } of copy.entries) {
      const entry = entries.get(key);
      const offset = isOnLine(keyOffset)
        ? entry?.keyOffset
        : findOffset(value, entry?.value, isOnLine);
      if (offset !== undefined) return offset;
    }
  }
  return copy.kind === "scalar" && isOnLine(copy.offset) ? written?.offset : undefined;
}

function inlineContent(item: object, key: string, text: string, faults: FaultList): Content {
  return {
    text,
    locate(line) {
      const node = faults.nodeOf(item, key);
      if (line === undefined || node === undefined) return faults.locate(item, key);
      if (node.kind === "scalar") {
        const start = faults.at(node.offset);
        // A block scalar begins on the line after its indicator.
        return text.includes("\n") ? { ...start, line: start.line + line } : start;
      }
      const copy = parseYaml(text);
      const offset = findOffset(
        { kind: "seq", offset: 0, items: copy.roots.map(({ node }) => node) },
        node.kind === "seq" ? node : { kind: "seq", offset: 0, items: [node] },
        (offset) => copy.position(offset).line === line,
      );
      return offset === undefined ? faults.locate(item, key) : faults.at(offset);
    },
  };
}

/** Reads the content of items. Each file is read once. */
class ContentReader {
  readonly contents = new Map<object, Content>();
  readonly #texts = new Map<string, string>();

  constructor(readonly faults: FaultList, readonly files: TemplateFiles) {}

  /** Runs `read`, and turns its failure into a fault of a field. */
  async #attempt<T>(part: object, key: string, read: () => T | Promise<T>) {
    try {
      return await read();
    } catch (error) {
      if (codeOf(error) === undefined || codeOf(error) === "cancelled") throw error;
      this.faults.refuse(part, key, formatError(error));
      return undefined;
    }
  }

  async #readFile(part: object, key: string, path: string): Promise<string | undefined> {
    const { readFile } = this.files;
    if (readFile === undefined) {
      this.faults.refuse(part, key, `${key} cannot be used here: write the content inline`);
      return undefined;
    }
    const text = this.#texts.get(path) ?? await this.#attempt(part, key, () => readFile(path));
    if (text !== undefined) this.#texts.set(path, text);
    return text;
  }

  async #decrypt(
    text: string,
    path: string,
    use: SopsUse | undefined,
  ): Promise<Sealed & { file: SopsFile }> {
    const { decrypt } = this.files;
    if (use === undefined || decrypt === undefined) {
      const problem = use
        ? 'needs "batuta ctl template" or a git source'
        : "cannot be a health check";
      throw new CodedError("invalidArgument", `"${path}" is encrypted with SOPS, and ${problem}`);
    }
    const file = await decrypt(text);
    return { file, ...sealValues(file, path.replace(/^\.\//, ""), use) };
  }

  /** @param use Absent if the item cannot have secrets. */
  async readItem(
    item: { readonly file?: string | undefined },
    key: string,
    inline: string | undefined,
    use?: SopsUse,
  ): Promise<void> {
    const { faults, contents } = this;
    if (isSops(inline ?? "")) return faults.refuse(item, key, INLINE_SOPS);
    if (inline !== undefined) contents.set(item, inlineContent(item, key, inline, faults));
    if (!item.file) return;
    const text = await this.#readFile(item, "file", item.file);
    const directory = item.file.startsWith("/") ? "" : faults.file.replace(/[^/\\]*$/, "");
    const file = directory + item.file.replace(/^\.\//, "");
    if (text === undefined) return;
    if (isSops(text)) {
      const sealed = await this.#attempt(
        item,
        "file",
        () => this.#decrypt(text, item.file ?? "", use),
      );
      const locate = () => faults.locate(item, "file");
      if (sealed) contents.set(item, { text: sealed.text, secrets: sealed.secrets, locate });
      return;
    }
    contents.set(item, {
      text,
      locate: (line) => line === undefined ? faults.locate(item, "file") : { file, line },
    });
  }

  async readChart(item: object, helm: HelmChart, defaults: Omit<ChartRequest, "valueTexts">) {
    const { faults, files: { renderChart } } = this;
    if (renderChart === undefined) {
      const command = "batuta ctl template render -f TEMPLATE --manifest NAME";
      const message = 'only "batuta ctl template" runs helm; elsewhere, save the output of ' +
        `"${command}" in a file, and name that file instead of helm`;
      return faults.refuse(item, "helm", message);
    }
    const { valuesFile, values = "" } = helm;
    const fromFile = valuesFile ? await this.#readFile(helm, "valuesFile", valuesFile) : "";
    // The fields of a chart become arguments of a program, so they must be valid.
    if (fromFile === undefined || faults.hasFaults(helm)) return;
    if (isSops(values)) return faults.refuse(helm, "values", INLINE_SOPS);
    const request = { ...defaults, ...helm } as ChartRequest;
    const render = (first: string, hasSecrets = false) =>
      renderChart({ ...request, valueTexts: [first, values], hasSecrets });
    const content = await this.#attempt(
      item,
      "helm",
      async () =>
        isSops(fromFile)
          ? await this.#renderSealed(fromFile, valuesFile ?? "", request.release, render)
          : { text: await render(fromFile) },
    );
    if (content) this.contents.set(item, { ...content, locate: () => faults.locate(item, "helm") });
  }

  /** Renders with references first: only that run can fail with a message that has no value. */
  async #renderSealed(
    encrypted: string,
    path: string,
    release: string,
    render: (values: string, hasSecrets?: boolean) => Promise<string>,
  ): Promise<Sealed> {
    const { file, text } = await this.#decrypt(encrypted, path, "values");
    const blank = await render(text);
    const real = await render(writeSops(file), true).catch(() => {
      const problem = `the chart fails with the values that SOPS has encrypted in "${path}"`;
      throw new CodedError(
        "invalidArgument",
        `${problem}; the message may have a secret, so run "helm template" to see it`,
      );
    });
    return sealChart(real, blank, `helm/${release}`);
  }
}

/** Reads the content of every item. An item whose content is unavailable gets a fault instead. */
export async function readContents(
  { documents, faults }: ParsedTemplate,
  files: TemplateFiles,
): Promise<ReadonlyMap<object, Content>> {
  const reader = new ContentReader(faults, files);
  for (const document of documents) {
    for (const item of document.patches ?? []) {
      await reader.readItem(item, "inline", item.inline, "patch");
    }
    if (document.kind !== "Cluster") continue;
    const { version = "", manifests = [], healthchecks = [] } = document.kubernetes ?? {};
    for (const item of healthchecks) await reader.readItem(item, "job", item.job);
    for (const item of manifests) {
      await reader.readItem(item, "inline", item.inline, "manifest");
      if (item.helm === undefined) continue;
      await reader.readChart(item, item.helm, {
        release: nameOfItem(item),
        namespace: "default",
        kubernetesVersion: version,
      });
    }
  }
  return reader.contents;
}
