// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders the table of timers and limits from the constants of the source, wherever they are.
 *
 * The comment of a constant or property publishes it with the tag "limit" and a topic; its first
 * sentence becomes the row. The tag "limits" and a topic in a module's comment publish every
 * constant of that module with its whole comment. A name that ends in "ms" or "bytes" gives the unit,
 * also to the properties of an object.
 *
 * @module
 */

import { basename } from "node:path";
import { isTest, listFiles, readFiles } from "../tree.ts";
import { commentText, page, prose, table } from "./markdown.ts";

/** A row of the table. */
export interface Limit {
  /** The constant, or `CONSTANT.property`. */
  readonly name: string;
  readonly topic: string;
  readonly description: string;
  readonly value: string;
}

/** The sections of the page. */
const TOPICS = [
  "Taking a machine down",
  "Rollouts",
  "Clusters",
  "Machines",
  "Files and git",
  "Access",
  "Server",
];

const DECLARATION =
  /(\/\*\*(?:(?!\*\/)[\s\S])*\*\/)\n *(?:(?:export )?const \w+ = (.+);|(\w+): (.+),)/g;

type Units = readonly (readonly [size: number, name: string])[];

const TIME: Units = [[86_400_000, "day"], [3_600_000, "hour"], [60_000, "minute"], [1e3, "second"]];
const SIZE: Units = [[2 ** 30, "GiB"], [2 ** 20, "MiB"], [2 ** 10, "KiB"]];

/** Computes a product or a left shift of numbers and of other constants of the same source. */
function evaluate(expression: string, source: string): number {
  const [product = "", shift = "0"] = expression.split("<<");
  return product.split("*").map((factor) => factor.trim()).reduce((result, factor) => {
    if (/^\d[\d_]*$/.test(factor)) return result * Number(factor.replaceAll("_", ""));
    const definition = /^\w+$/.test(factor)
      ? new RegExp(`const ${factor} = ([^;]+);`).exec(source)?.[1]
      : undefined;
    if (definition === undefined) {
      throw new Error(`Cannot compute "${factor}": use numbers and constants of the same file`);
    }
    return result * evaluate(definition, source);
  }, 2 ** Number(shift));
}

function format(name: string, value: number): string {
  const units = /(?:_MS|Ms)\b/.test(name) ? TIME : /bytes\b/i.test(name) ? SIZE : undefined;
  if (units === undefined) return value.toLocaleString("en-US");
  const [size, unit] = units.find(([size]) => value % size === 0) ??
    [1, units === TIME ? "millisecond" : "bytes"];
  return `${value / size} ${unit}${units === TIME && value !== size ? "s" : ""}`;
}

/**
 * Finds the published limits of a source file.
 *
 * @throws Error for an unknown topic, a value that is no constant, or a tag without a declaration.
 */
export function findLimits(source: string): Limit[] {
  const moduleTopic = /^ \* @limits (.*)$/m.exec(source)?.[1];
  let unused = source.split("@limit ").length - 1;
  const limits = Array.from(source.matchAll(DECLARATION)).flatMap((match): Limit[] => {
    const text = commentText(match[1] ?? "");
    const tag = /^(.*?\.) .*?@limit (.*)/.exec(text);
    const topic = tag?.[2] ?? moduleTopic;
    if (topic === undefined) return [];
    if (!TOPICS.includes(topic)) throw new Error(`"${topic}" is not one of: ${TOPICS.join(", ")}`);
    if (tag !== null) unused--;
    const constant = source.slice(0, match.index + match[0].length).match(/(?<=const )\w+/g)?.at(
      -1,
    );
    const name = [constant, match[3]].filter(Boolean).join(".");
    // An object has alternatives, which its comment explains.
    const value = (match[2] ?? match[4] ?? "").replace(/[{}]|\w+:/g, "").split(",")
      .map((expression) => format(name, evaluate(expression, source))).join(" or ");
    return [{ name, topic, description: tag?.[1] ?? text, value }];
  });
  if (unused > 0) {
    throw new Error("A limit's comment needs a sentence, and its constant on the next line");
  }
  return limits;
}

/** Finds the published limits of all source files. */
export function readLimits(): Limit[] {
  const files = listFiles()
    .filter((file) => file.endsWith(".ts") && !file.startsWith("scripts/") && !isTest(file))
    .toSorted((a, b) => basename(a).localeCompare(basename(b), "en"));
  return [...readFiles(files)].filter(([, source]) => source.includes("@limit"))
    .flatMap(([file, source]) => {
      try {
        return findLimits(source);
      } catch (cause) {
        throw new Error(`Cannot publish the limits of ${file}`, { cause });
      }
    });
}

/** Renders `docs/reference/limits.md`. */
export function renderLimits(): string {
  const limits = readLimits();
  return page("Timers and limits", "the constants with a limit tag", [
    "These values are built in. Those that you can set are in the " +
    "[configuration](configuration.md) and the [annotations](annotations.md#user-settings).",
    ...TOPICS.flatMap((topic) => [
      `## ${topic}`,
      table(
        ["Timer or limit", "Value"],
        limits.filter((limit) => limit.topic === topic)
          .map(({ description, value }) => [prose(description), value]),
      ),
    ]),
  ]);
}
