// This program has one function of each form that a Set can edit.
package main

const constant = 1

var literal = func() int { return 2 }

func namedResult(values ...int) (sum int) {
	defer func() { sum *= 10 }()
loop:
	for _, value := range values {
		if value < 0 {
			break loop
		}
		sum += value
	}
	return
}

func main() {
	print(constant, " ", literal(), " ", namedResult(1, 2, -1, 4))
}
