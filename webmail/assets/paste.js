// Handles pasting and dropping in a formatting editor. The browser never inserts outside content itself.
"use strict";
(() => {
	const {run, imageType, dataURL} = richEditor;

	// endTyping starts a new undo step. Browsers join inserted text with typed text unless the selection has changed.
	const endTyping = () => {
		const selection = getSelection();
		const range = selection.getRangeAt(0).cloneRange();
		selection.removeAllRanges();
		selection.addRange(range);
	};
	// insertText keeps runs of spaces, and tabs as spaces. Browsers keep a tab with a style attribute, which is not sent.
	const insertText = (text) => {
		endTyping();
		run("insertText", text.split(/\r\n?|\n/).map((line) => richText.lineElement(line).textContent).join("\n"));
		endTyping();
	};

	// imageFiles returns the images in a DataTransfer, if they are all that it has. Spreadsheets also offer their cells as an image.
	const imageFiles = (data) => {
		const files = [...data.files];
		return !data.getData("text/plain") && files.every((f) => f.size && imageType.test(f.type)) ? files : [];
	};
	// clipboardImage is for WebKitGTK, whose paste event does not offer an image.
	const clipboardImage = async () => {
		const [item] = await navigator.clipboard.read();
		return dataURL(await item.getType("image/png"));
	};
	const fromImages = (sources) => {
		const images = sources.map((src) => ({img: new Image(), src}));
		const content = document.createElement("div");
		content.append(...images.map(({img}) => img));
		return {content, images};
	};
	// removeImage also removes the link or line that held nothing else.
	const removeImage = (img) => {
		let e = img;
		while (e.parentElement.matches("div :is(a, div)") && e.parentElement.childNodes.length === 1) e = e.parentElement;
		e.remove();
	};

	// connect handles the events of an editor from richEditor.create. The function options.setImage(img, src) gives
	// an image its source, or throws. For options.exact, see pasteHTML.convert. It returns a function that
	// pastes a DataTransfer.
	const connect = (editor, options) => {
		const {rich, notify} = editor;
		const insert = async ({content, images, hadHidden}) => {
			let dropped = 0;
			for (const {img, src} of images) {
				try {
					await options.setImage(img, await src);
				} catch {
					removeImage(img);
					dropped++;
				}
			}
			if (content.hasChildNodes()) editor.insert(content);
			else if (hadHidden) notify(tr("Nothing was pasted, because the copied text is hidden."));
			if (dropped === 1) notify(tr("An image could not be pasted. Copy the image by itself and paste it again."));
			if (dropped > 1) notify(tr("Some images could not be pasted. Copy each image by itself and paste it again."));
		};
		const paste = (data) => {
			const html = data.getData("text/html");
			const plain = data.getData("text/plain") || data.getData("text/uri-list");
			const files = imageFiles(data);
			notify("");
			if (files.length) return insert(fromImages(files.map(dataURL)));
			if (!html) return plain ? insertText(plain) : insert(fromImages([clipboardImage()]));
			try {
				const pasted = pasteHTML.convert(html, options);
				const isEmpty = !pasted.content.hasChildNodes() && !pasted.hadHidden; // the plain text can include what is hidden
				isEmpty && plain ? insertText(plain) : insert(pasted);
			} catch {
				notify(tr("This content is too large or complex to paste. Paste a smaller part, or attach it as a file."));
			}
		};

		rich.addEventListener("paste", (e) => {
			const data = e.clipboardData;
			const isAttachment = data.files.length && !data.types.includes("text/plain") && !imageFiles(data).length;
			if (isAttachment && rich.closest(".letter")) return; // see write.js
			e.preventDefault();
			paste(data);
		});

		let isMoving = false; // the drag started in this editor
		rich.addEventListener("dragstart", () => { isMoving = true; });
		for (const type of ["dragend", "input"]) rich.addEventListener(type, () => { isMoving = false; });
		rich.addEventListener("drop", (e) => {
			const {types} = e.dataTransfer;
			if (isMoving || types.includes("Files") || !types.includes("text/html")) return;
			e.preventDefault();
			rich.focus();
			const caret = document.caretPositionFromPoint?.(e.clientX, e.clientY);
			if (caret && rich.contains(caret.offsetNode)) getSelection().collapse(caret.offsetNode, caret.offset);
			paste(e.dataTransfer);
		});
		return paste;
	};

	// connectPlain handles pasting in a plain text field. It passes an image or a table to pasteFormatted.
	const connectPlain = (field, pasteFormatted) => field.addEventListener("paste", (e) => {
		const data = e.clipboardData;
		const {content, hadHidden} = pasteHTML.convert(data.getData("text/html"), {});
		if (imageFiles(data).length || content.querySelector("table[rules]")) {
			e.preventDefault();
			pasteFormatted(data);
		} else if (hadHidden) { // LibreOffice includes it in the plain text
			e.preventDefault();
			run("insertText", richText.toText(content));
		}
	});

	window.richPaste = {connect, connectPlain};
})();
