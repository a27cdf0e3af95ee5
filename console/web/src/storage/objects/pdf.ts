// pdf.js only draws pages here. A document's scripts, links and forms are never used.
import { GlobalWorkerOptions, getDocument, type PDFDocumentLoadingTask } from "pdfjs-dist/legacy/build/pdf.mjs";
import worker from "pdfjs-dist/legacy/build/pdf.worker.min.mjs?url";

const IMAGE_PIXELS_MAX = 64e6;

export function open(data: ArrayBuffer): PDFDocumentLoadingTask {
  GlobalWorkerOptions.workerSrc = worker;
  // The Content-Security-Policy allows no WebAssembly, so the decoders for scans are loaded as scripts.
  return getDocument({
    data,
    useWasm: false,
    wasmUrl: `${location.origin}/assets/`,
    maxImageSize: IMAGE_PIXELS_MAX,
    verbosity: 0,
  });
}
