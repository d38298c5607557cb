// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and prints byte sizes such as `100GB`, `1.5 GiB` or `2ti`. @module */

const UNITS: Readonly<Record<string, number>> = {
  "": 1,
  b: 1,
  ...Object.fromEntries(
    [..."kmgtpe"].flatMap((unit, i) => [
      [unit, 1000 ** (i + 1)],
      [`${unit}b`, 1000 ** (i + 1)],
      [`${unit}i`, 1024 ** (i + 1)],
      [`${unit}ib`, 1024 ** (i + 1)],
    ]),
  ),
};

/** Parses a size into bytes; `undefined` if it is invalid. Commas between digits are ignored. */
export function parseSize(text: string): number | undefined {
  const match = /^([0-9.,]*)(.*)$/s.exec(text);
  const digits = (match?.[1] ?? "").replaceAll(",", "");
  const factor = UNITS[(match?.[2] ?? "").trim().toLowerCase()];
  if (factor === undefined || !/^(?:\d+\.?\d*|\.\d+)$/.test(digits)) return undefined;
  return Math.floor(Number(digits) * factor);
}

/** Prints a size in the largest binary unit that it reaches, such as `1.5 GiB`. */
export function formatSize(bytes: number | bigint): string {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(Number(bytes), 1)) / 10));
  const unit = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power];
  return `${Number((Number(bytes) / 1024 ** power).toFixed(1))} ${unit}`;
}
