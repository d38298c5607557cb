// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes random cluster templates that use every field of Omni's format. @module */

import { parseDocument, visit } from "yaml";
import type { Chance } from "../simulation/chance.ts";

/** Scalars as people type them, including those that Go reads or prints in a special way. */
const SCALARS = [
  ...["a", "two words", "é∞", "a:b", "a#b", "-x", "/dev/sda", "10.0.0.1/24", "$(x)", "1.2.3"],
  ...["true", "False", "yes", "off", "n", "null", "~", "''", '"true"', "'null'", '"1"', "'1.0'"],
  ...["0", "-0", "+7", "007", "0o17", "0x1F", "1_000", "089", "9223372036854775808", "1:30"],
  ...["1.0", "1.50", "-0.0", ".5", "1e3", "1e6", "1234567.5", "1e-5", ".inf", "-.INF", ".nan"],
  ...["2024-01-02", "2024-1-2T3:04:05.250+02:00", "2024-01-02 03:04:05", "2024-02-30"],
  ...[
    '"2024-01-02"',
    '"a: b"',
    '"a #b"',
    '" x"',
    '"x "',
    '"- x"',
    '"*"',
    '"{}"',
    '"it\'s"',
    '"<<"',
  ],
  ...['"a\\tb"', '"a\\nb"', '"a\\nb\\n"', '"a\\n\\n"', '"a \\nb"', '"\\na"', '"\\u0001"'],
  ...['"😀"', "!!str 5", `${"long text ".repeat(20)}end`],
];

const KEYS = ["a", "b", "B", "a1", "a2", "a10", "a_b", "a-b", "a.b/c", "é", "x y", "on", "'7'"];

/** Go sorts these before strings, by their value. */
const NUMBER_KEYS = ["80", "443", "2.5", "true"];

/** A template and the files that it names. */
export interface RandomTemplate {
  readonly text: string;
  readonly files: Readonly<Record<string, string>>;
}

type Fields = Readonly<Record<string, string | false>>;

function flow(fields: Fields): string {
  return `{${
    Object.entries(fields).flatMap(([key, text]) => text ? `${key}: ${text}` : []).join(", ")
  }}`;
}

function inBlockStyle(text: string): string {
  const document = parseDocument(text, { schema: "failsafe", logLevel: "silent" });
  visit(document, { Collection: (_key, node) => void (node.flow = false) });
  return document.toString({ lineWidth: 0 }).trimEnd();
}

/** Writes one template. */
export class ClusterTemplateWriter {
  readonly #files: Record<string, string> = {};
  readonly #machines: string[] = [];
  #count = 0;

  constructor(readonly chance: Chance) {}

  #pick(items: readonly string[]): string {
    return items[this.chance.below(items.length)] ?? "";
  }

  #maybe(write: () => string): string | false {
    return this.chance.happens(0.5) && write();
  }

  #list(most: number, write: () => string): string {
    return `[${Array.from({ length: this.chance.below(most + 1) }, write).join(", ")}]`;
  }

  #mapping(keys: readonly string[], write: () => string): string {
    const chosen = Array.from({ length: this.chance.below(6) }, () => this.#pick(keys));
    return flow(Object.fromEntries(chosen.map((key) => [key, write()])));
  }

  #value(depth: number): string {
    const kind = depth === 0 ? 0 : this.chance.below(4);
    if (kind === 1) return this.#list(3, () => this.#value(depth - 1));
    if (kind < 2) return this.#pick(SCALARS);
    return this.#mapping([...KEYS, ...NUMBER_KEYS], () => this.#value(depth - 1));
  }

  #described(): Fields {
    const pairs = () => this.#mapping(KEYS, () => this.#pick(["a", "1.50", "yes", "true", "''"]));
    return { labels: this.#maybe(pairs), annotations: this.#maybe(pairs) };
  }

  /** The fields of an item whose content is a file, a string, a mapping or a list. */
  #item(key: string, document: () => string, mayOmitName = true): Fields {
    const name = `n${this.#count++}`;
    const form = this.chance.below(4);
    const text = `# A comment.\n${document()}\n`;
    if (form === 0) {
      this.#files[`${name}.yaml`] = this.#pick([
        text,
        `\ufeff${text}`,
        text.replaceAll("\n", "\r\n"),
      ]);
      const isNamed = !mayOmitName || this.chance.happens(0.5);
      return { name: isNamed && name, file: `${name}.yaml`, ...this.#described() };
    }
    const content = [JSON.stringify(text), document(), `[${document()}]`][form - 1] ?? "";
    return { name, [key]: content, ...this.#described() };
  }

  #object(): string {
    const head = `apiVersion: v1, kind: Thing, metadata: {name: t${this.#count++}}`;
    return `{${head}, spec: ${this.#value(4)}, 8: ${this.#value(1)}}`;
  }

  #idOverride(): string | false {
    return this.chance.happens(0.3) && `own-${this.#count++}`;
  }

  #shared(hasKernelArgs: boolean): Fields {
    const patch = () =>
      `{machine: {env: ${this.#mapping(KEYS, () => this.#pick(["a", '"1"', "'a: b'", "yes"]))}}}`;
    return {
      ...this.#described(),
      patches: this.#maybe(() =>
        this.#list(
          3,
          () => flow({ ...this.#item("inline", patch), idOverride: this.#idOverride() }),
        )
      ),
      systemExtensions: this.#maybe(() => this.#list(2, () => `siderolabs/e${this.#count++}`)),
      kernelArgs: hasKernelArgs && this.#maybe(() => this.#list(2, () => `a=${this.#count++}`)),
    };
  }

  #cluster(hasClass: boolean): Fields {
    const flag = () => this.#maybe(() => this.#pick(["true", "false", "yes", "off"]));
    const interval = () => this.#maybe(() => this.#pick(["0s", "90s", "1h30m", "1.5s", "24h"]));
    const manifest = () =>
      flow({
        ...this.chance.happens(0.3)
          ? { name: `n${this.#count++}`, inline: `[${this.#object()}, ${this.#object()}]` }
          : this.#item("inline", () => this.#object()),
        mode: this.#pick(["full", "one-time"]),
      });
    const check = () =>
      flow({
        ...this.#item("job", () => this.#object(), false),
        idOverride: this.#idOverride(),
        interval: interval(),
      });
    return {
      kind: "Cluster",
      name: this.#pick(["prod", "a_b-1", "123"]),
      talos: flow({ version: this.#pick(["v1.13.9", "v1.14.0-beta.1", "v1.12"]) }),
      kubernetes: flow({
        version: this.#pick(["v1.34.1", "1.34.1", "1.30"]),
        manifests: this.#list(12, manifest),
        healthchecks: this.#list(2, check),
      }),
      features: this.#maybe(() =>
        flow({
          diskEncryption: flag(),
          enableWorkloadProxy: flag(),
          useEmbeddedDiscoveryService: flag(),
          backupConfiguration: this.#maybe(() => flow({ interval: interval() })),
        })
      ),
      ...this.#shared(!hasClass),
    };
  }

  #machine(isWorker: boolean): string {
    const name = `00000000-0000-4000-8000-${String(this.#count++).padStart(12, "0")}`;
    if (this.chance.happens(0.5)) return name;
    this.#machines.push(flow({
      kind: "Machine",
      name,
      locked: isWorker && this.#maybe(() => this.#pick(["true", "false"])),
      install: this.#maybe(() => "{disk: /dev/vda}"),
      ...this.#shared(true),
    }));
    return name;
  }

  #set(name: string | undefined, hasClass: boolean): Fields {
    const isWorker = name !== undefined;
    const strategy = () =>
      this.#maybe(() =>
        flow({
          type: this.#maybe(() => this.#pick(["Rolling", "Unset"])),
          rolling: this.#maybe(() => this.#pick(["{}", "{maxParallelism: 3}"])),
        })
      );
    const size = this.#pick(["0", "3", '"2"', "unlimited", "Unlimited", "infinity", "∞"]);
    return {
      kind: isWorker ? "Workers" : "ControlPlane",
      name: name ?? false,
      machineClass: hasClass && `{name: any, size: ${size}}`,
      machines: !hasClass && this.#list(3, () => this.#machine(isWorker)),
      bootstrapSpec: !isWorker && this.#maybe(() => "{clusterUUID: abc, snapshot: 1.snapshot}"),
      upgradeStrategy: strategy(),
      updateStrategy: isWorker && strategy(),
      deleteStrategy: isWorker && strategy(),
      ...this.#shared(!hasClass),
    };
  }

  write(): RandomTemplate {
    const hasClasses = this.chance.happens(0.5);
    const names = [undefined, "", "big", "7"].slice(0, 1 + this.chance.below(4));
    const documents = [
      flow(this.#cluster(hasClasses)),
      ...names.map((name) => flow(this.#set(name, hasClasses && this.chance.happens(0.5)))),
      ...this.#machines,
    ].map((text) => ({ text, order: this.chance.next() })).sort((a, b) => a.order - b.order);
    const texts = documents.map(({ text }) => this.chance.happens(0.6) ? inBlockStyle(text) : text);
    return { text: `${texts.join("\n---\n")}\n`, files: this.#files };
  }
}
