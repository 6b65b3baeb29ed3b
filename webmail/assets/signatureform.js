// Replaces the signature fields in Settings with formatting editors. A logo is posted as a data: URL in the HTML.
"use strict";
(() => {
	const {run, insert, insertText, applyStyles, readClipboard, sanitize, imageType, dataURL} = richEditor, {toText, lineElement} = richText;
	const maxWidth = 240, maxHeight = 120; // of a logo as it is shown, in CSS pixels

	// logo returns an element for the image in a data: URL. It redraws an image that is too large to store.
	const logo = async (src, maxBytes) => {
		const img = Object.assign(new Image(), {src, alt: ""}), fits = () => img.src.length * 3 / 4 <= maxBytes;
		await img.decode();
		const scale = Math.min(1, maxWidth / img.naturalWidth, maxHeight / img.naturalHeight), sharp = Math.min(1, 2 * scale); // for dense screens
		const size = (factor) => ({width: Math.ceil(img.naturalWidth * factor), height: Math.ceil(img.naturalHeight * factor)});
		const canvas = Object.assign(document.createElement("canvas"), size(sharp)), context = canvas.getContext("2d");
		context.imageSmoothingQuality = "high";
		context.drawImage(img, 0, 0, canvas.width, canvas.height);
		Object.assign(img, size(scale));
		if (!fits()) img.src = canvas.toDataURL("image/png");
		if (!fits()) {
			Object.assign(context, {globalCompositeOperation: "destination-over", fillStyle: "#fff"}).fillRect(0, 0, canvas.width, canvas.height); // JPEG has no transparency
			img.src = canvas.toDataURL("image/jpeg", 0.8);
		}
		return img;
	};

	for (const box of document.querySelectorAll(".signature")) {
		const [text, rich, tools, file, problem] = ["textarea", ".rich", ".tools", "[type=file]", ".bad"].map((s) => box.querySelector(s));
		const html = box.appendChild(Object.assign(document.createElement("input"), {type: "hidden", name: "html:" + text.name}));
		const source = richEditor.create(rich, tools, text.ariaLabel);
		if (!rich.hasChildNodes()) rich.append(...text.value.split("\n").map(lineElement));
		applyStyles(rich);
		rich.hidden = tools.hidden = false;
		text.hidden = true;
		text.removeAttribute("maxlength"); // a browser cannot point out an error in a hidden field

		const addLogo = async (image) => {
			try {
				if (!imageType.test(image.type)) throw new TypeError(image.type);
				const img = await logo(await dataURL(image), Number(box.dataset.maxImage));
				const atEnd = !rich.contains(getSelection().focusNode);
				rich.focus();
				if (atEnd) getSelection().modify("move", "forward", "documentboundary");
				if (atEnd && rich.textContent) run("insertParagraph");
				insert(img);
				problem.textContent = "";
			} catch {
				problem.textContent = "A logo must be a PNG, JPEG, GIF or WebP image.";
			}
		};
		tools.querySelector(".logo").addEventListener("click", () => file.click());
		file.addEventListener("change", async () => {
			if (file.files.length) await addLogo(file.files[0]);
			file.value = "";
		});
		rich.addEventListener("paste", (e) => {
			const {plain, page, images} = readClipboard(e);
			e.preventDefault();
			if (images.length) addLogo(images[0]);
			else if (page) insert(sanitize(page.childNodes, (src, alt) => Object.assign(new Image(), {src, alt})));
			else insertText(plain);
		});
		text.form.addEventListener("formdata", (e) => {
			e.formData.set(html.name, source());
			e.formData.set(text.name, toText(rich));
		});
		text.form.addEventListener("restored", ({detail: fields}) => { // see live.js
			rich.innerHTML = fields.get(html.name) ?? rich.innerHTML;
			applyStyles(rich);
		});
	}
})();
