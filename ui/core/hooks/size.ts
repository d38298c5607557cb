// SPDX-License-Identifier: AGPL-3.0-or-later

import { useLayoutEffect, useState } from "react";

/** The inner size of an element, in pixels. */
export function useSize(
  ref: { readonly current: Element | null },
): { width: number; height: number } {
  const [size, setSize] = useState({ width: 0, height: 0 });
  useLayoutEffect(() => {
    const element = ref.current;
    if (element === null) return;
    const measure = (): void => {
      const { clientWidth: width, clientHeight: height } = element;
      setSize((last) => last.width === width && last.height === height ? last : { width, height });
    };
    let frame = 0;
    // Rendering inside the observer callback could resize again, which browsers report as an error.
    const observer = new ResizeObserver(() => frame = requestAnimationFrame(measure));
    observer.observe(element);
    measure();
    return () => {
      observer.disconnect();
      cancelAnimationFrame(frame);
    };
  }, []);
  return size;
}
