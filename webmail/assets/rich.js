// Connects the formatting editor to the compose form, and switches between it and the plain text field.
"use strict";
(() => {
	const rich = document.querySelector(".letter .rich");
	if (!rich) return;
	const {applyStyles, imageType, isImageData, dataURL} = richEditor, {toText, fromLines} = richText;
	const form = rich.closest("form"), {text, subject} = form.elements, tools = form.querySelector(".tools"), format = form.querySelector(".format");
	const html = form.appendChild(Object.assign(document.createElement("input"), {type: "hidden", name: "html", disabled: true}));
	const editor = richEditor.create(rich, tools, text.ariaLabel);

	// The server uses this copy of the HTML while the message is edited as plain text.
	const formatted = form.elements.formatted;

	const isStored = (src) => new URL(src, location).href.startsWith(location.origin + mailboxURL("/picture?"));
	// loadImages replaces the URLs of stored images with their data, within limits. It skips those that it cannot load.
	const loadImages = async (images) => {
		const maxImages = 100;
		let remaining = Number(form.dataset.most); // a message can refer to one large image many times
		for (const img of images.slice(0, maxImages)) {
			try {
				const file = await (await fetch(img.src)).blob();
				if ((remaining -= file.size) < 0) return;
				if (imageType.test(file.type)) img.src = await dataURL(file);
			} catch {}
		}
	};
	// The server drops an image once the draft is stored without it. The editor therefore holds the data,
	// so that an image that comes back from the clipboard or through Ctrl+Z can be uploaded again.
	const holdImages = () => {
		const images = [...rich.querySelectorAll("img")].filter((img) => isStored(img.src));
		for (const img of images) Object.assign(img.dataset, {src: img.getAttribute("src"), cid: new URL(img.src).searchParams.get("id")});
		loadImages(images);
	};

	// update copies the editor's content into the form. A hidden editor is ignored, although Ctrl+Z can still reach it.
	const update = () => {
		if (rich.hidden) return;
		html.value = editor.html();
		text.value = toText(rich);
	};
	form.addEventListener("formdata", (e) => { // not on every keystroke, which would be slow for a long text
		update();
		for (const f of [html, text]) if (!f.disabled) e.formData.set(f.name, f.value);
	});
	const notifyInput = () => rich.dispatchEvent(new Event("input", {bubbles: true}));
	const enable = () => {
		rich.hidden = tools.hidden = html.disabled = false;
		text.hidden = format.hidden = true;
		formatted.checked = false;
		formatted.parentElement.hidden = true;
		applyStyles(rich);
		holdImages();
	};
	const disable = () => {
		rich.hidden = tools.hidden = html.disabled = true;
		text.hidden = format.hidden = false;
		rich.replaceChildren();
	};
	tools.querySelector("[data-do=plain]").addEventListener("click", () => {
		update();
		disable();
		text.focus();
		text.setSelectionRange(0, 0);
		text.dispatchEvent(new Event("input", {bubbles: true}));
	});

	// Each template has the formatting for some lines of the initial text. It is used if those lines are unchanged.
	const initial = text.defaultValue.split("\n");
	const startFormatting = () => {
		let rest = "\n" + text.value + "\n";
		const parts = [], images = [], typed = (s) => fromLines(s ? s.slice(0, -1).split("\n") : []);
		for (const quoted of [...form.querySelectorAll(".quoted")].reverse()) {
			const from = Number(quoted.dataset.line), count = Number(quoted.dataset.lines);
			const lines = "\n" + initial.slice(from, from + count).join("\n") + "\n", at = rest.lastIndexOf(lines);
			if (!count) images.push(quoted.content.cloneNode(true));
			if (!count || at < 0) continue;
			parts.unshift(quoted.content.cloneNode(true), typed(rest.slice(at + lines.length)));
			rest = rest.slice(0, at + 1);
		}
		rich.replaceChildren(typed(rest.slice(1)), ...parts, ...images);
		enable();
	};
	const switchToFormatting = () => {
		startFormatting();
		rich.focus();
		notifyInput();
	};
	format.addEventListener("click", () => {
		switchToFormatting();
		form.dispatchEvent(new Event("formattingStarted")); // see signature.js
	});

	// startFormattingAtCursor switches editors and keeps the cursor, which a private-use character marks meanwhile.
	const startFormattingAtCursor = () => {
		const mark = "\uf8fe";
		text.setRangeText(mark);
		switchToFormatting();
		for (const nodes = document.createTreeWalker(rich, NodeFilter.SHOW_TEXT); nodes.nextNode();) {
			const node = nodes.currentNode, at = node.data.indexOf(mark), line = node.parentElement;
			if (at < 0) continue;
			node.deleteData(at, 1);
			if (!line.textContent) line.replaceChildren(document.createElement("br"));
			return getSelection().collapse(node.isConnected ? node : line, at);
		}
	};

	// setImage makes a pasted image an inline image of the message.
	const setImage = async (img, src) => {
		if (!isImageData(src) && !isStored(src)) throw new TypeError("remote image");
		img.src = src;
		if (isStored(src)) await loadImages([img]); // it was copied before the editor held its data
		if (!isImageData(img.src)) throw new TypeError("deleted image");
		img.alt ||= tr("Image");
		img.dataset.cid = [...crypto.getRandomValues(new Uint32Array(4))].map((n) => n.toString(36)).join("") + "@image.invalid";
		img.dataset.src = "cid:" + img.dataset.cid;
		img.dataset.style = img.hasAttribute("width") ? "max-width:100%;height:auto" : "max-width:100%";
	};
	const paste = richPaste.connect(editor, {setImage});
	richPaste.connectPlain(text, (data) => {
		startFormattingAtCursor();
		paste(data);
	});

	// Tab leads from the subject to the text. Shift+Tab leads from there to the toolbar.
	subject.addEventListener("keydown", (e) => {
		if (composing(e) || e.key !== "Tab" || e.shiftKey || rich.hidden) return;
		e.preventDefault();
		rich.focus();
	});

	// live.js has put back the fields of a submission that got no response.
	form.addEventListener("restored", ({detail: fields}) => {
		if (!fields.has("html")) return disable();
		rich.innerHTML = fields.get("html");
		for (const img of rich.querySelectorAll("img[src^='cid:']")) img.src = mailboxURL("/picture?" + new URLSearchParams({letter: fields.get("id"), id: img.src.slice(4)}));
		enable();
	});

	format.hidden = false;
	if (rich.textContent.trim() || rich.querySelector("img")) enable();
	else if ("formatting" in form.dataset) startFormatting();
	if (!rich.hidden && text.autofocus) rich.focus();
})();
