// Replaces the signature fields in Settings with formatting editors. A logo is posted as a data: URL in the HTML.
"use strict";
(() => {
	const {run, applyStyles, isImageData, dataURL} = richEditor, {toText, lineElement} = richText;
	const maxWidth = 240, maxHeight = 120; // of a logo as it is shown, in CSS pixels

	// setLogo gives an element the image in a data: URL, and a size unless it has one. It redraws an image that is too large to store.
	const setLogo = async (img, src, maxBytes) => {
		if (!isImageData(src)) throw new TypeError("not an embedded image");
		const fits = () => img.src.length * 3 / 4 <= maxBytes;
		img.src = src;
		img.alt ||= "";
		await img.decode();
		const given = img.getAttribute("width") / img.naturalWidth || img.getAttribute("height") / img.naturalHeight;
		const scale = given || Math.min(1, maxWidth / img.naturalWidth, maxHeight / img.naturalHeight);
		const sharp = Math.min(1, 2 * scale); // for dense screens
		const size = (factor) => ({width: Math.ceil(img.naturalWidth * factor), height: Math.ceil(img.naturalHeight * factor)});
		const canvas = Object.assign(document.createElement("canvas"), size(sharp)), context = canvas.getContext("2d");
		context.imageSmoothingQuality = "high";
		context.drawImage(img, 0, 0, canvas.width, canvas.height);
		for (const [name, value] of Object.entries(size(scale))) if (!img.hasAttribute(name)) img[name] = value;
		if (!fits()) img.src = canvas.toDataURL("image/png");
		if (!fits()) {
			Object.assign(context, {globalCompositeOperation: "destination-over", fillStyle: "#fff"}).fillRect(0, 0, canvas.width, canvas.height); // JPEG has no transparency
			img.src = canvas.toDataURL("image/jpeg", 0.8);
		}
	};

	for (const box of document.querySelectorAll(".signature")) {
		const [text, rich, tools, file] = ["textarea", ".rich", ".tools", "[type=file]"].map((s) => box.querySelector(s));
		const html = box.appendChild(Object.assign(document.createElement("input"), {type: "hidden", name: "html:" + text.name}));
		const editor = richEditor.create(rich, tools, text.ariaLabel);
		if (!rich.hasChildNodes()) rich.append(...text.value.split("\n").map(lineElement));
		applyStyles(rich);
		rich.hidden = tools.hidden = false;
		text.hidden = true;
		text.removeAttribute("maxlength"); // a browser cannot point out an error in a hidden field

		const setImage = (img, src) => setLogo(img, src, Number(box.dataset.maxImage));
		const addLogo = async (image) => {
			try {
				const content = document.createElement("div");
				await setImage(content.appendChild(new Image()), await dataURL(image));
				const atEnd = !rich.contains(getSelection().focusNode);
				rich.focus();
				if (atEnd) getSelection().modify("move", "forward", "documentboundary");
				if (atEnd && rich.textContent) run("insertParagraph");
				editor.insert(content);
				editor.notify("");
			} catch {
				editor.notify(tr("A logo must be a PNG, JPEG, GIF or WebP image."));
			}
		};
		tools.querySelector(".logo").addEventListener("click", () => file.click());
		file.addEventListener("change", async () => {
			if (file.files.length) await addLogo(file.files[0]);
			file.value = "";
		});
		richPaste.connect(editor, {setImage, exact: true});
		text.form.addEventListener("formdata", (e) => {
			e.formData.set(html.name, editor.html());
			e.formData.set(text.name, toText(rich));
		});
		text.form.addEventListener("restored", ({detail: fields}) => { // see live.js
			rich.innerHTML = fields.get(html.name) ?? rich.innerHTML;
			applyStyles(rich);
		});
	}
})();
