import { ChevronLeft, ChevronRight } from "lucide-react";
import type { PDFDocumentProxy } from "pdfjs-dist";
import { type ReactNode, useEffect, useRef, useState } from "react";
import { Button } from "../../ui";

/** Of a page's longer side. */
const PIXELS = 2000;

async function draw(pdf: PDFDocumentProxy, number: number, canvas: HTMLCanvasElement): Promise<void> {
  const page = await pdf.getPage(number);
  const { width, height } = page.getViewport({ scale: 1 });
  const viewport = page.getViewport({ scale: PIXELS / Math.max(width, height) });
  Object.assign(canvas, { width: viewport.width, height: viewport.height });
  await page.render({ canvas, viewport }).promise;
  page.cleanup();
}

export function PdfPreview({ src, fallback }: { src: string; fallback: ReactNode }): ReactNode {
  // Null after a failure.
  const [pdf, setPdf] = useState<PDFDocumentProxy | null>();
  const [number, setNumber] = useState(1);
  const [drawn, setDrawn] = useState(0);
  const canvas = useRef<HTMLCanvasElement>(null);
  useEffect(() => {
    const request = new AbortController();
    const data = fetch(src, { signal: request.signal }).then((response) => response.arrayBuffer());
    const task = Promise.all([import("./pdf"), data]).then(([{ open }, bytes]) => open(bytes));
    task.then(({ promise }) => promise).then(setPdf, () => setPdf(null));
    return () => {
      request.abort();
      task.then((started) => started.destroy()).catch(() => {});
    };
  }, [src]);
  useEffect(() => {
    if (pdf && canvas.current)
      draw(pdf, number, canvas.current).then(
        () => setDrawn(number),
        () => setPdf(null),
      );
  }, [pdf, number]);

  if (pdf === null) return fallback;
  const isBusy = drawn !== number;
  const turn = (step: number): unknown => isBusy || setNumber(number + step);
  return (
    <div aria-busy={isBusy} className="flex size-full flex-col">
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll it. */}
      <section key={number} tabIndex={0} aria-label="PDF page" className="min-h-0 flex-1 overflow-auto p-3">
        <canvas ref={canvas} className="mx-auto w-full max-w-3xl border" />
      </section>
      <div className="flex items-center justify-center gap-3 border-t p-1 text-muted">
        <Button kind="quiet" icon={ChevronLeft} aria-label="Previous page" disabled={number === 1} onClick={() => turn(-1)} />
        {pdf && `Page ${number} of ${pdf.numPages}`}
        <Button
          kind="quiet"
          icon={ChevronRight}
          aria-label="Next page"
          disabled={number >= (pdf?.numPages ?? 0)}
          onClick={() => turn(1)}
        />
      </div>
    </div>
  );
}
